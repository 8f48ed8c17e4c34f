/**
 * Generates the demo's map data from Natural Earth (public domain), as packaged in `world-atlas`:
 *
 *   npm install --no-save world-atlas topojson-client && node world/make.mjs
 *
 * Writes src/world/land.png, a signed distance field that keeps coasts sharp at every zoom (land is brighter than
 * middle grey), and src/world/borders.bin, the borders between countries.
 */
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { feature, mesh } from 'topojson-client';
import { grayPng } from './png.mjs';
import { signedDistance } from './coast.mjs';

const WIDTH = 4096;
const HEIGHT = 2048;
/** The range of the distance field on each side of the coast in pixels, and its number of grey levels. */
const REACH = 4;
const STEPS = 64;
/** In degrees. Smaller deviations from a straight line are invisible. */
const TOLERANCE = 0.04;

const world = JSON.parse(
  fs.readFileSync(createRequire(import.meta.url).resolve('world-atlas/countries-50m.json'), 'utf8'),
);
const { land, countries } = world.objects;
const out = new URL('../src/world/', import.meta.url);

const rings = feature(world, land).features.flatMap(({ geometry }) => geometry.coordinates.flat());
const shades = signedDistance(rings, WIDTH, HEIGHT, REACH).map((d) => Math.round((d / REACH + 1) * (STEPS / 2 - 0.5)));
// Run `oxipng -o 3` on this file before you commit it: that saves 20 KB of the first load, without loss.
fs.writeFileSync(new URL('land.png', out), grayPng(WIDTH, HEIGHT, shades, STEPS));

const lines = mesh(world, countries, (a, b) => a !== b).coordinates.map((line) => simplify(line, TOLERANCE));
fs.writeFileSync(new URL('borders.bin', out), encode(lines));
console.log(`${lines.length} lines of ${lines.flat().length} points`);

/** The Douglas-Peucker algorithm. */
function simplify(line, tolerance) {
  if (line.length < 3) return line;
  const [a, b] = [line[0], line.at(-1)];
  const length = Math.hypot(b[0] - a[0], b[1] - a[1]) || 1e-9;
  let worst = 0;
  let at = 0;
  line.forEach((p, i) => {
    const off = Math.abs((b[0] - a[0]) * (a[1] - p[1]) - (a[0] - p[0]) * (b[1] - a[1])) / length;
    if (off > worst) [worst, at] = [off, i];
  });
  if (worst <= tolerance) return [a, b];
  return [...simplify(line.slice(0, at + 1), tolerance), ...simplify(line.slice(at), tolerance).slice(1)];
}

/** Little-endian int16: the number of points, then longitude and latitude in hundredths of a degree. */
function encode(lines) {
  const numbers = lines.flatMap((line) => [
    line.length,
    ...line.flatMap(([x, y]) => [Math.round(x * 100), Math.round(y * 100)]),
  ]);
  return Buffer.from(Int16Array.from(numbers).buffer);
}
