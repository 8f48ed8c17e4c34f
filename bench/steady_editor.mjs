// The real client, with one edit after the other: node steady_editor.mjs URL PROJECT
// For each line of input, it awaits one more acknowledgement and prints the longest gap between two since the last line.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { openStoreOn } from 'sharelite';
import WebSocket from 'ws';

const PAUSE_MS = 20;

const [url, project] = process.argv.slice(2);
const store = await openStoreOn({ url, project }, { socket: (address) => new WebSocket(address) });
let isAsked = false;
createInterface({ input: process.stdin })
  .on('line', () => {
    isAsked = true;
  })
  .on('close', () => process.exit(0));

let longest = 0;
let last = performance.now();
for (let number = 0; ; number += 1) {
  const reports = isAsked;
  const outcome = await store.transact((t) => t.insert('note', { id: `edit-${number}`, text: 'x' })).confirmed;
  if (outcome.kind !== 'committed') throw new Error(`edit ${number}: ${JSON.stringify(outcome)}`);
  const now = performance.now();
  longest = Math.max(longest, now - last);
  last = now;
  if (reports) {
    console.log(longest / 1000);
    longest = 0;
    isAsked = false;
  }
  await sleep(PAUSE_MS);
}
