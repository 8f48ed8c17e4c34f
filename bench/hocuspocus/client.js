// A client that writes at a steady rate, and its subscribers: node client.js PORT SUBSCRIBERS RATE SECONDS
// Prints the milliseconds from each write to each observer, as JSON; writes that a later one replaced are not counted.
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider';
import WebSocket from 'ws';
import { Doc } from 'yjs';

const [port, subscribers, rate, seconds] = process.argv.slice(2).map(Number);
const sleep = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));

const open = () =>
  new Promise((opened) => {
    const document = new Doc();
    const websocketProvider = new HocuspocusProviderWebsocket({
      url: `ws://127.0.0.1:${port}`,
      WebSocketPolyfill: WebSocket,
    });
    new HocuspocusProvider({
      websocketProvider,
      name: 'plan',
      document,
      onSynced: () => opened(document.getMap('row')),
    }).attach();
  });

const row = await open();
const delays = [];
let last = Infinity;
let finished = 0;
for (let subscriber = 0; subscriber < subscribers; subscriber += 1) {
  const seen = await open();
  seen.observe(() => {
    delays.push(performance.now() - seen.get('sent'));
    if (seen.get('sent') === last) finished += 1;
  });
}
const start = performance.now();
for (let number = 0; number < rate * seconds; number += 1) {
  await sleep(start + (number * 1000) / rate - performance.now());
  const now = performance.now();
  if (number === rate * seconds - 1) last = now;
  row.set('sent', now);
}
while (finished < subscribers) await sleep(50);
process.stdout.write(JSON.stringify(delays), () => process.exit(0));
