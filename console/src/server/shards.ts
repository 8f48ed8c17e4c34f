/** The state of the shards, which only the operator can read. */
import { useQuery } from '@tanstack/react-query';
import { json, statusOf, useUser } from '../app/api';

export interface Shard {
  number: number;
  urls: string[];
  reachable: boolean;
  drained: boolean;
  /** Ranges, such as `00-3f,80`. */
  slots: string;
  slot_count: number;
  workspaces: number;
  projects: number;
  bytes: number;
  open_projects: number;
  connections: number;
  problem: string | null;
}
export interface Move {
  slots: string;
  from: number;
  to: number;
  state: 'waiting' | 'copying' | 'pausing' | 'cleaning';
  projects: number;
  projects_done: number;
  bytes: number;
  bytes_done: number;
  problem: string | null;
}
export interface ShardsStatus {
  shards: Shard[];
  moves: Move[];
  problems: string[];
}

export const SLOTS = Array.from({ length: 256 }, (_, number) => number.toString(16).padStart(2, '0'));

export function hasSlot(ranges: string, slot: string): boolean {
  return ranges.split(',').some((range) => range.slice(0, 2) <= slot && slot <= range.slice(-2));
}

/**
 * The numbers of the shards: none on a server that is no shard, and undefined until the server has answered. They are
 * not polled, because each request reaches all shards.
 */
export function useShardNumbers(): number[] | undefined {
  const { data: user } = useUser();
  const { data, error } = useQuery({
    queryKey: ['shard numbers'],
    queryFn: () =>
      json<ShardsStatus>('GET', 'v1/shards').then(
        ({ shards }) => shards.map(({ number }) => number),
        (error: Error) => (statusOf(error) === 404 ? [] : Promise.reject(error)),
      ),
    enabled: user?.admin === true,
    staleTime: ({ state }) => (state.data?.length === 0 ? Infinity : 0),
  });
  return user && (user.admin ? (data ?? (error ? [] : undefined)) : []);
}
