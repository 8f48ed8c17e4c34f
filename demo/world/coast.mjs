/** Distances to the coast on a grid over the whole world (equirectangular, north up), in pixels; negative at sea. */

/** `rings`: closed lines of [lon, lat] around land and lakes. Distances are clamped to `reach`. */
export function signedDistance(rings, width, height, reach) {
  const distance = new Float32Array(width * height).fill(reach);
  const rows = Array.from({ length: height }, () => []);
  const dateline = [];
  for (const ring of rings) {
    // The offset keeps points off the date line, where -180 and 180 are the same longitude.
    const line = ring.map(([lon, lat]) => [(((lon + 180 + 1e-6) / 360) * width) % width, ((90 - lat) / 180) * height]);
    for (let k = 1; k < line.length; k++) {
      const a = line[k - 1];
      let b = line[k];
      // Take the shorter way, which may cross the date line.
      if (Math.abs(b[0] - a[0]) > width / 2) {
        b = [b[0] + (b[0] < a[0] ? width : -width), b[1]];
        const edge = b[0] < a[0] ? 0 : width;
        dateline.push(a[1] + ((edge - a[0]) / (b[0] - a[0])) * (b[1] - a[1]));
      }
      cross(a, b, rows, width);
      near(a, b, distance, width, height, reach);
    }
  }
  rows.forEach((row, y) => {
    row.sort((a, b) => a - b);
    // Even-odd rule: count the coasts from the North Pole (sea) down the date line, then along the row.
    const before = dateline.filter((at) => at < y + 0.5).length;
    for (let x = 0, k = 0; x < width; x++) {
      while (k < row.length && row[k] <= x + 0.5) k++;
      if ((before + k) % 2 === 0) distance[y * width + x] *= -1;
    }
  });
  return distance;
}

/** Records where the edge from a to b crosses the centre line of each row. */
function cross([ax, ay], [bx, by], rows, width) {
  const [top, bottom] = ay < by ? [ay, by] : [by, ay];
  for (let y = Math.ceil(top - 0.5); y + 0.5 < bottom; y++)
    rows[y]?.push((ax + ((y + 0.5 - ay) / (by - ay)) * (bx - ax) + width) % width);
}

function near([ax, ay], [bx, by], distance, width, height, reach) {
  const dx = bx - ax;
  const dy = by - ay;
  const square = dx * dx + dy * dy || 1e-12;
  const from = Math.max(0, Math.floor(Math.min(ay, by) - reach));
  const to = Math.min(height - 1, Math.ceil(Math.max(ay, by) + reach));
  for (let y = from; y <= to; y++) {
    for (let x = Math.floor(Math.min(ax, bx) - reach); x <= Math.max(ax, bx) + reach; x++) {
      const px = x + 0.5 - ax;
      const py = y + 0.5 - ay;
      const t = Math.max(0, Math.min(1, (px * dx + py * dy) / square));
      const i = y * width + ((x + width) % width);
      distance[i] = Math.min(distance[i], Math.hypot(px - t * dx, py - t * dy));
    }
  }
}
