/** What all components of a panel share, and how they follow its state. */
'use client';

import { createContext, useContext, useRef, useSyncExternalStore } from 'react';
import { sameTree } from '../bindings/same.js';
import type { LayoutOptions } from './layout.js';
import type { PropertyPanelProps } from './panel-props.js';
import type { PanelSession } from './panel-session.js';
import type { PanelTexts } from './panel-texts.js';

export interface Panel extends LayoutOptions {
  session: PanelSession;
  texts: PanelTexts;
  inputs: NonNullable<PropertyPanelProps['inputs']>;
  /** By name, the groups that the user has opened or closed. They stay so for other rows. */
  openGroups: Map<string, boolean>;
}

export const PanelContext = createContext<Panel | undefined>(undefined);

export function usePanel(): Panel {
  return useContext(PanelContext)!;
}

/** Reads a value from the session or its rows, and renders again only when its content has changed. */
export function useLive<T>(read: () => T): T {
  const { session } = usePanel();
  const last = useRef<{ value: T }>(undefined);
  const get = (): T => {
    const value = read();
    if (last.current === undefined || !sameTree(last.current.value, value)) last.current = { value };
    return last.current.value;
  };
  return useSyncExternalStore(session.subscribe, get, get);
}
