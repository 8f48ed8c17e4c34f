import type { LucideIcon } from 'lucide-react';
import type { ComponentProps, ReactElement } from 'react';

interface Props extends ComponentProps<'button'> {
  label: string;
  icon: LucideIcon;
  /** Makes it a toggle. */
  pressed?: boolean;
  /** The shortcut that the tooltip names, such as `Ctrl+Z`. */
  keys?: string;
}

const IS_APPLE = /Mac|iPhone|iPad/.test(navigator.platform);

/** A button with only an icon. Its name and shortcut appear while it is hovered. */
export function IconButton({ label, icon: Icon, pressed, keys, className = '', ...rest }: Props): ReactElement {
  return (
    <button
      type="button"
      className={`icon-button ${className}`}
      aria-label={label}
      aria-pressed={pressed}
      title={keys ? `${label} (${IS_APPLE ? keys.replace('Ctrl+', '⌘') : keys})` : label}
      {...rest}
    >
      <Icon aria-hidden />
    </button>
  );
}
