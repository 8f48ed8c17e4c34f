/**
 * Keeps the demo's own files on the device, so that it starts without a network. The project is kept by the client.
 *
 * The page itself comes from the server whenever it answers, so that users do not work with an old version by accident.
 */
import {
  PrecacheFallbackPlugin,
  cleanupOutdatedCaches,
  precacheAndRoute,
  type PrecacheEntry,
} from 'workbox-precaching';
import { NavigationRoute, registerRoute } from 'workbox-routing';
import { NetworkOnly } from 'workbox-strategies';

/** All built files, see vite.config.ts. */
declare const FILES: PrecacheEntry[];
const TIMEOUT_SECONDS = 2;

const fallback = new PrecacheFallbackPlugin({ fallbackURL: 'index.html' });
registerRoute(new NavigationRoute(new NetworkOnly({ networkTimeoutSeconds: TIMEOUT_SECONDS, plugins: [fallback] })));
precacheAndRoute(FILES);
cleanupOutdatedCaches();
