/** A button with only an icon. Its name and shortcut appear while it is hovered or focused. */
import type { ButtonHTMLAttributes, ReactElement } from 'react';
import { formatKeys } from './commands';

interface Props extends ButtonHTMLAttributes<HTMLButtonElement> {
  label: string;
  icon: string;
  keys?: string;
  'data-testid'?: string;
}

export function IconButton({ label, icon, keys, ...rest }: Props): ReactElement {
  return (
    <button type="button" className="icon-button" aria-label={label} data-tip={tip(label, keys)} {...rest}>
      <Icon path={icon} />
    </button>
  );
}

export const tip = (label: string, keys?: string): string => (keys ? `${label}  ${formatKeys(keys)}` : label);

export function Icon({ path }: { path: string }): ReactElement {
  return (
    <svg viewBox="0 0 16 16" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}

export const ICONS = {
  undo: 'M3.5 6.5h6a3 3 0 1 1 0 6H7M3.5 6.5 6 4M3.5 6.5 6 9',
  redo: 'M12.5 6.5h-6a3 3 0 1 0 0 6H9M12.5 6.5 10 4M12.5 6.5 10 9',
  download: 'M8 2v8M4.8 7 8 10.2 11.2 7M3 13.5h10',
  link: 'M6.5 9.5a2.6 2.6 0 0 0 3.7 0l2.2-2.2a2.6 2.6 0 0 0-3.7-3.7l-.9.9M9.5 6.5a2.6 2.6 0 0 0-3.7 0L3.6 8.7a2.6 2.6 0 0 0 3.7 3.7l.9-.9',
  search: 'M11 7a4 4 0 1 1-8 0 4 4 0 0 1 8 0M10 10l3.5 3.5',
  help: 'M5.8 6.2a2.2 2.2 0 1 1 3.3 1.9c-.7.4-1.1.8-1.1 1.6M8 12.2v.1',
  day: 'M11 8a3 3 0 1 1-6 0 3 3 0 0 1 6 0M8 1.5v1.6M8 12.9v1.6M1.5 8h1.6M12.9 8h1.6M3.4 3.4l1.1 1.1M11.5 11.5l1.1 1.1M3.4 12.6l1.1-1.1M11.5 4.5l1.1-1.1',
  night: 'M13 9.5A5.5 5.5 0 0 1 6.5 3 5.5 5.5 0 1 0 13 9.5Z',
  target: 'M12 8a4 4 0 1 1-8 0 4 4 0 0 1 8 0M8 1.5v3M8 11.5v3M1.5 8h3M11.5 8h3',
  bin: 'M3 4.5h10M6.5 4.5v-2h3v2M4.5 4.5l.6 9h5.8l.6-9',
  window: 'M6.5 3.5h-3v9h9v-3M9 3.5h3.5V7M12.2 3.8 7.5 8.5',
  history: 'M2.8 8a5.2 5.2 0 1 0 1.6-3.7L2.8 5.8M2.8 2.8v3h3M8 5.2V8l2 1.4',
  logOut: 'M6.5 3h-3v10h3M7 8h6.5M11 5.5 13.5 8 11 10.5',
  close: 'm4 4 8 8M12 4l-8 8',
};
