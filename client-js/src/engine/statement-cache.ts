/** Caches prepared statements by their SQL text. The oldest ones are finalized when it is full. */
export class StatementCache<S> {
  private readonly statements = new Map<string, S>();

  constructor(
    private readonly prepare: (sql: string) => S,
    private readonly free: (statement: S) => void,
    private readonly limit = 400,
  ) {}

  get(sql: string): S {
    const found = this.statements.get(sql);
    if (found !== undefined) return found;
    const statement = this.prepare(sql);
    this.statements.set(sql, statement);
    for (const [oldest, prepared] of this.statements) {
      if (this.statements.size <= this.limit) break;
      this.statements.delete(oldest);
      this.free(prepared);
    }
    return statement;
  }

  clear(): void {
    for (const statement of this.statements.values()) this.free(statement);
    this.statements.clear();
  }
}
