/** The layers, and the properties that annotations, routes and areas inherit from them. */
import type { Store, Tree } from 'sharelite';
import type { LayerStyle } from './styles';

export interface LayerRow extends LayerStyle {
  id: string;
  title: string;
}
const DEFAULT_STYLE: LayerStyle = { color: '#2f7ed8', opacity: 1, visible: true };

export class LayerTable {
  rows: LayerRow[] = [];
  private readonly styles = new Map<string, LayerStyle>();
  private readonly ranks = new Map<string, number>();
  private readonly watchers = new Set<() => void>();
  private readonly stop: () => void;

  constructor(private readonly store: Store) {
    this.stop = store.subscribe('layer', () => this.read());
    this.read();
  }

  close(): void {
    this.stop();
  }

  /** 0 is the topmost layer; -1 means no layer. */
  rank(id: Tree | undefined): number {
    return this.ranks.get(String(id ?? '')) ?? -1;
  }

  style(id: Tree | undefined): LayerStyle {
    return this.styles.get(String(id ?? '')) ?? DEFAULT_STYLE;
  }

  watch(watcher: () => void): () => void {
    this.watchers.add(watcher);
    return () => {
      this.watchers.delete(watcher);
    };
  }

  private read(): void {
    this.rows = this.store.get('layer') ?? [];
    this.styles.clear();
    this.ranks.clear();
    for (const [at, row] of this.rows.entries()) {
      this.styles.set(row.id, row);
      this.ranks.set(row.id, at);
    }
    for (const watcher of [...this.watchers]) watcher();
  }
}
