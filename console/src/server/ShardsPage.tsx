import type { CSSProperties } from 'react';
import { statusOf, usePolled } from '../app/api';
import { href } from '../app/route';
import { PageError } from '../app/SignIn';
import { formatBytes, type Message, t } from '../app/text';
import { Empty, ErrorMessage, Loading } from '../ui/messages';
import { hasSlot, type Move, type Shard, type ShardsStatus, SLOTS } from './shards';

const MOVE_STATES = {
  waiting: 'waiting for its turn',
  copying: 'copying',
  pausing: 'handing over',
  cleaning: 'cleaning up',
} satisfies Record<Move['state'], Message>;

/** Steps of the golden angle keep the hues of any number of shards apart. */
const hueOf = (shard: number): number => (185 + shard * 137.5) % 360;
const colorOf = (shard: number) => ({ '--hue': hueOf(shard) }) as CSSProperties;
const shardName = (shard: number): string => t('Shard {n}', { n: shard });

export function ShardsPage() {
  const { data, error } = usePolled<ShardsStatus>('v1/shards');
  if (!data)
    return (
      <main>
        {statusOf(error) === 404 ? (
          <Empty icon="columns" title={t('This server has no shards')}>
            <p className="soft">{t('To use several cores, start it with --shards and their number.')}</p>
          </Empty>
        ) : error ? (
          <PageError error={error} />
        ) : (
          <Loading />
        )}
      </main>
    );
  const { shards, moves, problems } = data;
  return (
    <main>
      <div className="page">
        <div className="row">
          <h1>{t('Shards')}</h1>
          {!error && problems.length === 0 && <span className="badge good">{t('ready')}</span>}
        </div>
        <ErrorMessage error={error} />
        {problems.map((message) => (
          <ErrorMessage key={message} error={{ message }} />
        ))}
        <Slots {...data} />
        {moves.length > 0 && <Moves moves={moves} />}
        <Load shards={shards} />
        <Commands {...data} />
      </div>
    </main>
  );
}

function Slots({ shards, moves }: ShardsStatus) {
  const slots = SLOTS.map((slot) => ({
    slot,
    owner: shards.find(({ slots }) => hasSlot(slots, slot))?.number,
    target: moves.find(({ slots, state }) => state !== 'cleaning' && hasSlot(slots, slot))?.to,
  }));
  return (
    <section className="card padded" aria-label={t('Slots')}>
      <h2>{t('Slots')}</h2>
      <p className="soft">{t('Each workspace is in one of 256 slots. The id of a project begins with its slot.')}</p>
      <div className="slots" role="img" aria-label={t('The slots, colored by shard')}>
        {slots.map(({ slot, owner, target }) => {
          const name = owner === undefined ? t('Unavailable') : shardName(owner);
          const hues = {
            '--hue': owner === undefined ? undefined : hueOf(owner),
            '--target-hue': target === undefined ? undefined : hueOf(target),
          };
          return (
            <span
              key={slot}
              className={`slot${owner === undefined ? ' unowned' : ''}${target === undefined ? '' : ' moving'}`}
              style={hues as CSSProperties}
              title={`${slot}: ${name}${target === undefined ? '' : ` → ${shardName(target)}`}`}
            >
              {slot}
            </span>
          );
        })}
      </div>
      <div className="row legend">
        {shards.map(({ number }) => (
          <span key={number}>
            <ShardName shard={number} />
          </span>
        ))}
        {slots.some(({ owner }) => owner === undefined) && (
          <span>
            <span className="swatch slot unowned" />
            {t('Unavailable')}
          </span>
        )}
      </div>
    </section>
  );
}

function ShardName({ shard }: { shard: number }) {
  return (
    <>
      <span className="swatch slot" style={colorOf(shard)} />
      {shardName(shard)}
    </>
  );
}

function Moves({ moves }: { moves: Move[] }) {
  return (
    <section className="card padded" aria-label={t('Moves')}>
      <h2>{t('Moves')}</h2>
      {moves.map((move) => (
        <div key={`${move.from} ${move.to} ${move.state}`} className="move">
          <div className="row">
            <span>
              <ShardName shard={move.from} /> → <ShardName shard={move.to} />
            </span>
            <code className="grow">{move.slots}</code>
            <span className={move.problem ? 'badge bad' : 'badge'}>{t(MOVE_STATES[move.state])}</span>
          </div>
          {move.projects > 0 && (
            <>
              <progress aria-label={move.slots} value={move.bytes_done} max={Math.max(1, move.bytes)} />
              <small className="soft">
                {t('{done} of {n} project|{done} of {n} projects', { done: move.projects_done, n: move.projects })}
                {` · ${formatBytes(move.bytes_done)} / ${formatBytes(move.bytes)}`}
              </small>
            </>
          )}
        </div>
      ))}
    </section>
  );
}

const FIGURES = [
  { name: 'workspaces', label: 'Workspaces' },
  { name: 'projects', label: 'Projects' },
  { name: 'bytes', label: 'Storage' },
  { name: 'open_projects', label: 'Open projects' },
  { name: 'connections', label: 'Connections' },
] as const;

/** Each bar compares a shard with the one that has the most. */
function Load({ shards }: { shards: Shard[] }) {
  return shards.map((shard) => (
    <section key={shard.number} className="card padded" aria-label={shardName(shard.number)}>
      <div className="row">
        <h2>
          <ShardName shard={shard.number} />
        </h2>
        {shard.problem !== null && (
          <span className="badge bad">{t(shard.reachable ? 'not ready' : 'Not connected')}</span>
        )}
        {shard.drained && <span className="badge">{t('drained')}</span>}
        <a className="tools" href={href('server', { shard: shard.number })}>
          {t('Cluster and backup')}
        </a>
      </div>
      <p className="soft">
        {shard.reachable && `${t('{n} slot|{n} slots', { n: shard.slot_count })} `}
        <code>{[shard.slots, ...shard.urls].filter(Boolean).join(' · ')}</code>
      </p>
      {shard.reachable && (
        <div className="usage load" style={colorOf(shard.number)}>
          {FIGURES.map(({ name, label }) => (
            <div key={name}>
              <span className="soft">{t(label)}</span>
              <p>
                <b>{name === 'bytes' ? formatBytes(shard.bytes) : shard[name].toLocaleString()}</b>
              </p>
              <meter aria-hidden value={shard[name]} max={Math.max(1, ...shards.map((each) => each[name]))} />
            </div>
          ))}
        </div>
      )}
    </section>
  ));
}

function Commands({ shards }: ShardsStatus) {
  const last = shards.at(-1)?.number;
  const commands: [Message, string][] = [
    ['Spread the slots over all shards, also over new ones', 'rebalance'],
    ['Move some slots', `move 40-4f --to ${last}`],
    ['Empty a shard before you remove it', `drain ${last}`],
  ];
  return (
    <section className="card padded" aria-label={t('Commands')}>
      <h2>{t('Commands')}</h2>
      <p className="soft">{t('People can keep editing during a move. You can repeat each command at any time.')}</p>
      {commands.map(([purpose, command]) => (
        <p key={purpose} className="row spread">
          {t(purpose)}
          <code>sharelite shards {command}</code>
        </p>
      ))}
    </section>
  );
}
