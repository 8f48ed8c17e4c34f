import { useState } from 'react';
import { PropertyPanel } from 'sharelite/panel';
import { useList, usePresence, useStatus, useUndo } from 'sharelite/react';
import { addNote, deleteNote, dragNote, nudgeNote, presence, updateNote, type Note, type Pointer } from './board';
import { texts } from './texts';

export function App() {
  const notes = useList('note');
  const { connection } = useStatus();
  const { canUndo, canRedo, undo, redo } = useUndo();
  const [selected, select] = useState<string>();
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
          <StickyNote key={note.id} note={note} onOpen={() => select(note.id)} />
        ))}
        <Pointers />
      </main>
      {selected && (
        <aside>
          <PropertyPanel path={`note/${selected}`} presence={presence} />
          <button className="close" aria-label={texts.close} onClick={() => select(undefined)}>
            ×
          </button>
        </aside>
      )}
    </>
  );
}

function StickyNote({ note, onOpen }: { note: Note; onOpen(): void }) {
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
        <button className="properties" onClick={onOpen}>
          {texts.properties}
        </button>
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
