import type { Value } from 'sharelite';
import { language } from '../app/state';
import { t } from '../app/text';
import { toText } from '../data/values';

const WIDTH = 900;
const HEIGHT = 280;
const LEFT = 56;
const TOP = 12;
const BOTTOM = 28;
const COLORS = ['#14a394', '#6f7fe8', '#e0932f', '#d8628c', '#7c9a3a'];

const isNumber = (value: Value | undefined): boolean => typeof value === 'bigint' || Number.isFinite(value);

/** The first column labels the rows, and each further column of numbers is a series. */
export function Chart({
  columns,
  rows,
  kind,
}: {
  columns: string[];
  rows: Value[][];
  kind: 'Bar chart' | 'Line chart';
}) {
  const series = columns
    .map((name, column) => ({
      name,
      points: rows.flatMap((row, index) => (isNumber(row[column]) ? [{ index, value: Number(row[column]) }] : [])),
    }))
    .slice(1)
    .filter(({ points }) => points.length > 0)
    .slice(0, COLORS.length);
  if (series.length === 0)
    return (
      <p className="loading soft">{t('For a chart, select labels in the first column and numbers in the others.')}</p>
    );
  const ticks = ticksFor(series.flatMap(({ points }) => points.map(({ value }) => value)));
  const band = (WIDTH - LEFT) / rows.length;
  const bar = Math.min(56, (band * 0.8) / series.length);
  const labels = rows.map(([label]) => toText(label).slice(0, 12));
  // Chinese characters are twice as wide as the others.
  const labelWidth = Math.max(...labels.map((label) => label.replace(/[^\0-\u2e7f]/g, '..').length)) * 7 + 12;
  const x = (index: number) => LEFT + band * (index + 0.5);
  const y = (value: number) => TOP + ((HEIGHT - TOP - BOTTOM) * (ticks.at(-1)! - value)) / (ticks.at(-1)! - ticks[0]!);
  return (
    <figure className="chart" tabIndex={0}>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={t(kind)}>
        {ticks.map((tick) => (
          <g key={tick}>
            <line x1={LEFT} x2={WIDTH} y1={y(tick)} y2={y(tick)} />
            <text x={LEFT - 8} y={y(tick) + 4} textAnchor="end">
              {tick.toLocaleString(language.get(), { notation: 'compact' })}
            </text>
          </g>
        ))}
        {labels.map(
          (label, index) =>
            index % Math.ceil(labelWidth / band) === 0 && (
              <text key={index} x={x(index)} y={HEIGHT - 8} textAnchor="middle">
                {label}
              </text>
            ),
        )}
        {series.map(({ name, points }, number) => (
          <g key={number} fill={COLORS[number]}>
            {kind === 'Line chart' && (
              <polyline
                fill="none"
                stroke={COLORS[number]}
                strokeWidth={2}
                points={points.map(({ index, value }) => `${x(index)},${y(value)}`).join(' ')}
              />
            )}
            {points.map(({ index, value }) => (
              <g key={index}>
                <title>{`${toText(rows[index]![0])} · ${name}: ${value}`}</title>
                {kind === 'Line chart' ? (
                  <circle cx={x(index)} cy={y(value)} r={3} />
                ) : (
                  <rect
                    x={x(index) + bar * (number - series.length / 2)}
                    width={bar}
                    y={Math.min(y(0), y(value))}
                    height={Math.abs(y(0) - y(value))}
                    rx={2}
                  />
                )}
              </g>
            ))}
          </g>
        ))}
      </svg>
      <figcaption className="row">
        {series.map(({ name }, number) => (
          <span key={number}>
            <i className="swatch" style={{ background: COLORS[number] }} />
            {name}
          </span>
        ))}
      </figcaption>
    </figure>
  );
}

/** Round numbers that cover the values and zero. */
function ticksFor(values: number[]): number[] {
  const low = Math.min(0, ...values);
  const high = Math.max(0, ...values);
  const rough = high / 5 - low / 5 || 1;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const first = Math.floor(low / step);
  return Array.from({ length: Math.max(2, Math.ceil(high / step) - first + 1) }, (_, index) => (first + index) * step);
}
