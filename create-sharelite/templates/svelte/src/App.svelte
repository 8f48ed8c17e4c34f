<script lang="ts">
  import { mountPropertyPanel } from 'sharelite/panel';
  import { list, peers, status, undo } from 'sharelite/svelte';
  import { addNote, deleteNote, dragNote, nudgeNote, presence, updateNote, type Pointer } from './board';
  import { store } from './store';
  import { texts } from './texts';

  const notes = list(store, 'note');
  const sync = status(store);
  const others = peers(store);
  const steps = undo(store);
  let selected = $state<string>();
</script>

<header>
  <h1>{texts.title}</h1>
  <button class="primary" onclick={addNote}>{texts.add}</button>
  <button disabled={!$steps.canUndo} onclick={() => steps.manager.undo()}>{texts.undo}</button>
  <button disabled={!$steps.canRedo} onclick={() => steps.manager.redo()}>{texts.redo}</button>
  <a href="." target="_blank" rel="noopener">{texts.secondWindow}</a>
  <span role="status" class="status {$sync.connection}">{texts.connection[$sync.connection]}</span>
</header>
<main>
  {#each $notes as note (note.id)}
    <article class="note {note.color}" style:left="{note.x}px" style:top="{note.y}px">
      <button class="handle" aria-label={texts.move} onpointerdown={(event) => dragNote(note, event)} onkeydown={(event) => nudgeNote(note, event)}></button>
      <textarea bind:value={() => note.text, (text) => updateNote(note, { text })} maxlength="500" placeholder={texts.placeholder}></textarea>
      <footer>
        <button class="properties" onclick={() => (selected = note.id)}>{texts.properties}</button>
        <button class="delete" aria-label={texts.delete} onclick={() => deleteNote(note)}>×</button>
      </footer>
    </article>
  {/each}
  {#each $others as [client, peer] (client)}
    {@const pointer = peer.state as Pointer | null}
    {#if pointer?.name}
      <span class="pointer" style:left="{pointer.x}px" style:top="{pointer.y}px">{pointer.name}</span>
    {/if}
  {/each}
</main>
{#if selected}
  <aside>
    <div {@attach (element) => mountPropertyPanel(element, { store, presence, path: `note/${selected}` }).unmount}></div>
    <button class="close" aria-label={texts.close} onclick={() => (selected = undefined)}>×</button>
  </aside>
{/if}
