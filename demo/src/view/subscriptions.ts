import type { Unsubscribe } from 'sharelite';

/** Ends several subscriptions together. */
export function all(...subscriptions: Unsubscribe[]): Unsubscribe {
  return () => {
    for (const unsubscribe of subscriptions) unsubscribe();
  };
}

export function listen<Listener>(listeners: Set<Listener>, listener: NoInfer<Listener>): Unsubscribe {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** Listens in the capture phase, before the camera controls. */
export function on<Type extends keyof HTMLElementEventMap>(
  target: EventTarget,
  type: Type,
  listener: (event: HTMLElementEventMap[Type]) => void,
): Unsubscribe {
  target.addEventListener(type, listener as EventListener, true);
  return () => target.removeEventListener(type, listener as EventListener, true);
}
