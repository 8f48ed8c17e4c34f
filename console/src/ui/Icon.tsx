import type { ComponentProps } from 'react';

const CIRCLE = 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2';
const PATHS = {
  table: 'M2 3h12v10H2zM2 6.5h12M6 3v10',
  workspace: 'M2 3.5h4.5L8 5.5h6v7H2z',
  file: 'M4 2h5l3.5 3.5V14H4zM9 2v3.5h3.5',
  image: 'M2 3h12v10H2zM2 11l3.5-3.5L9 11l2-2 3 3M10.5 6h.01',
  copy: 'M6 6h7.5v7.5H6zM10 3.5v-1H2.5V10h1',
  trash: 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.5 9h7l.5-9',
  history: `${CIRCLE}M8 5v3l2 2`,
  contract: 'M2 2h5v4H2zM9 10h5v4H9zM4.5 6v6H9',
  sql: 'M3 4l4 4-4 4M9 12h4',
  feed: 'M1.5 8h3l2-5 3 10 2-5h3',
  settings: 'M2 5h12M2 11h12M6 3v4M10 9v4',
  plus: 'M8 3v10M3 8h10',
  close: 'M4 4l8 8M12 4l-8 8',
  left: 'M10 4L6 8l4 4',
  right: 'M6 4l4 4-4 4',
  down: 'M4 6l4 4 4-4',
  up: 'M4 10l4-4 4 4',
  first: 'M12 4L8 8l4 4M4 4v8',
  last: 'M4 4l4 4-4 4M12 4v8',
  open: 'M9 3h4v4M13 3L9.5 6.5M7 13H3V9M3 13l3.5-3.5',
  filter: 'M2 4h12M4.5 8h7M7 12h2',
  columns: 'M2 3h12v10H2zM6 3v10M10 3v10',
  undo: 'M5 3L2 6l3 3M2 6h8a3.5 3.5 0 0 1 0 7H7',
  redo: 'M11 3l3 3-3 3M14 6H6a3.5 3.5 0 0 0 0 7h3',
  download: 'M8 2v8M5 7l3 3 3-3M3 13h10',
  upload: 'M8 10V2M5 5l3-3 3 3M3 13h10',
  key: 'M5 5.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M7.5 8H14M12 8v2.5',
  user: 'M8 2a3 3 0 1 0 0 6 3 3 0 0 0 0-6M2.5 14c1-4.5 10-4.5 11 0',
  share: 'M6 2.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M1.5 13.5c.8-4 8.2-4 9 0M12.5 5v4M10.5 7h4',
  eye: 'M1.5 8c3-5.5 10-5.5 13 0-3 5.5-10 5.5-13 0M8 6a2 2 0 1 0 0 4 2 2 0 0 0 0-4',
  moon: 'M7 2a6 6 0 1 0 7 7 5 5 0 0 1-7-7',
  sun: 'M8 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6M8 1v1M8 14v1M1 8h1M14 8h1M3 3l1 1M12 12l1 1M3 13l1-1M12 4l1-1',
};
export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden>
      <path d={PATHS[name]} />
    </svg>
  );
}

export function IconButton({ icon, label, ...button }: { icon: IconName; label: string } & ComponentProps<'button'>) {
  return (
    <button type="button" className="plain square" title={label} aria-label={label} {...button}>
      <Icon name={icon} />
    </button>
  );
}
