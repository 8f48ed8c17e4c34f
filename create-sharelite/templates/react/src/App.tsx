import { useList, usePresence, useStatus, useUndo } from 'sharelite/react';
import { COLORS, addNote, deleteNote, dragNote, nudgeNote, updateNote, type Note, type Pointer } from './board';
import { texts } from './texts';

export function App() {
  const notes = useList('note');
  const { connection } = useStatus();
  const { canUndo, canRedo, undo, redo } = useUndo();
  return (
    <>
      <header>
        <h1>{texts.title}</h1>
        <button className="primary" onClick={addNote}>
          {texts.add}
        </button>
        <button disabled={!canUndo} onClick={undo}>
          {texts.undo}
        </button>
        <button disabled={!canRedo} onClick={redo}>
          {texts.redo}
        </button>
        <a href="." target="_blank" rel="noopener">
          {texts.secondWindow}
        </a>
        <span role="status" className={`status ${connection}`}>
          {texts.connection[connection]}
        </span>
      </header>
      <main>
        {notes.map((note) => (
          <StickyNote key={note.id} note={note} />
        ))}
        <Pointers />
      </main>
    </>
  );
}

function StickyNote({ note }: { note: Note }) {
  return (
    <article className={`note ${note.color}`} style={{ left: note.x, top: note.y }}>
      <button
        className="handle"
        aria-label={texts.move}
        onPointerDown={(event) => dragNote(note, event.nativeEvent)}
        onKeyDown={(event) => nudgeNote(note, event.nativeEvent)}
      />
      <textarea
        value={note.text}
        maxLength={500}
        placeholder={texts.placeholder}
        onChange={(event) => updateNote(note, { text: event.target.value })}
      />
      <footer>
        {COLORS.map((color) => (
          <button
            key={color}
            className={`swatch ${color}`}
            aria-label={texts.colors[color]}
            onClick={() => updateNote(note, { color })}
          />
        ))}
        <button className="delete" aria-label={texts.delete} onClick={() => deleteNote(note)}>
          ×
        </button>
      </footer>
    </article>
  );
}

function Pointers() {
  const [peers] = usePresence<Pointer | null>();
  return [...peers].map(
    ([client, { state }]) =>
      state?.name && (
        <span key={client} className="pointer" style={{ left: state.x, top: state.y }}>
          {state.name}
        </span>
      ),
  );
}
