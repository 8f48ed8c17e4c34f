/** Holds the messages that arrive while the project is being read, until the store can handle them. */
export class Inbox<Message> {
  private readonly waiting: Message[] = [];
  private readonly readers: ((message: Message) => void)[] = [];

  add(message: Message): void {
    if (this.readers.length === 0) this.waiting.push(message);
    for (const reader of this.readers) reader(message);
  }

  /** Calls `reader` with the waiting messages, and with all later ones. */
  read(reader: (message: Message) => void): void {
    this.readers.push(reader);
    for (const message of this.waiting.splice(0)) reader(message);
  }
}
