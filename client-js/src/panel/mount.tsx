/** The property panel for pages that do not use React themselves. */
'use client';

import { createRoot } from 'react-dom/client';
import type { Registered, Store } from '../api.js';
import { StoreProvider } from '../react/hooks.js';
import type { PropertyPanelProps } from './panel-props.js';
import { PropertyPanel } from './property-panel.js';

/** The props of a `PropertyPanel`, and its store. */
export interface MountOptions<P = Registered> extends Partial<PropertyPanelProps> {
  store: Store<P>;
}

/** A panel that `mountPropertyPanel` has rendered. */
export interface MountedPanel<P = Registered> {
  /** Changes these props, and keeps the others. */
  update(props: Partial<MountOptions<P>>): void;
  /** Removes the panel. An open draft stays open. */
  unmount(): void;
}

/** Renders a `PropertyPanel` into an element. The packages `react` and `react-dom` must be installed. */
export function mountPropertyPanel<P = Registered>(element: Element, options: MountOptions<P>): MountedPanel<P> {
  const root = createRoot(element);
  let current = options;
  const update = (changes: Partial<MountOptions<P>>): void => {
    current = { ...current, ...changes };
    const { store, path, ...props } = current;
    root.render(
      <StoreProvider store={store as Store}>
        <PropertyPanel path={path} {...props} />
      </StoreProvider>,
    );
  };
  update({});
  return { update, unmount: () => root.unmount() };
}
