/** Values that the whole page shares. */
import { useSyncExternalStore } from 'react';

export interface Shared<T> {
  get(): T;
  set(value: T): void;
  use(): T;
}

export function shared<T>(value: T, onChange?: (value: T) => void): Shared<T> {
  const listeners = new Set<() => void>();
  const subscribe = (listener: () => void) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  return {
    get: () => value,
    set(next) {
      value = next;
      onChange?.(next);
      listeners.forEach((listener) => listener());
    },
    use: () => useSyncExternalStore(subscribe, () => value),
  };
}

/** A setting in the browser's storage, or in memory if the user has blocked the storage. */
function stored(area: 'localStorage' | 'sessionStorage', name: string, initial: string): Shared<string> {
  const key = `sharelite console ${name}`;
  try {
    return shared(window[area].getItem(key) ?? initial, (value) => window[area].setItem(key, value));
  } catch {
    return shared(initial);
  }
}

export const language = stored('localStorage', 'language', navigator.language.startsWith('zh') ? 'zh' : 'en');
export const theme = stored(
  'localStorage',
  'theme',
  matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light',
);
export const token = stored('sessionStorage', 'token', '');
