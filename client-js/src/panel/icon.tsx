/** The icons of the panel. */
import type { ComponentProps, ReactElement } from 'react';

const ICONS = {
  right: 'm6 4 4 4-4 4',
  left: 'm10 4-4 4 4 4',
  expand: 'm4.5 6.5 3.5 3.5 3.5-3.5',
  up: 'M8 12.5v-9M4.5 7 8 3.5 11.5 7',
  down: 'M8 3.5v9M4.5 9 8 12.5 11.5 9',
  reset: 'M3.5 6.5h6a3 3 0 1 1 0 6H7M3.5 6.5 6 4M3.5 6.5 6 9',
  remove: 'm4.5 4.5 7 7m0-7-7 7',
  add: 'M8 3.5v9M3.5 8h9',
};

type IconName = keyof typeof ICONS;

export function Icon({ name }: { name: IconName }): ReactElement {
  return (
    <svg className="sl-icon" viewBox="0 0 16 16" aria-hidden>
      <path d={ICONS[name]} />
    </svg>
  );
}

export function IconButton({
  icon,
  label,
  ...attributes
}: { icon: IconName; label: string } & ComponentProps<'button'>): ReactElement {
  return (
    <button type="button" className="sl-icon-button" aria-label={label} title={label} {...attributes}>
      <Icon name={icon} />
    </button>
  );
}
