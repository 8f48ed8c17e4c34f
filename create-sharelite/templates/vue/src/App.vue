<script setup lang="ts">
import { useList, usePresence, useStatus, useUndo } from 'sharelite/vue';
import { ref } from 'vue';
import { addNote, type Pointer } from './board';
import NotePanel from './NotePanel.vue';
import StickyNote from './StickyNote.vue';
import { texts } from './texts';

const notes = useList('note');
const status = useStatus();
const { peers } = usePresence<Pointer | null>();
const { canUndo, canRedo, undo, redo } = useUndo();
const selected = ref<string>();
</script>

<template>
  <header>
    <h1>{{ texts.title }}</h1>
    <button class="primary" @click="addNote">{{ texts.add }}</button>
    <button :disabled="!canUndo" @click="undo">{{ texts.undo }}</button>
    <button :disabled="!canRedo" @click="redo">{{ texts.redo }}</button>
    <a href="." target="_blank" rel="noopener">{{ texts.secondWindow }}</a>
    <span role="status" class="status" :class="status.connection">{{ texts.connection[status.connection] }}</span>
  </header>
  <main>
    <StickyNote v-for="note in notes" :key="note.id" :note @open="selected = note.id" />
    <template v-for="[client, { state }] in peers" :key="client">
      <span v-if="state?.name" class="pointer" :style="{ left: `${state.x}px`, top: `${state.y}px` }">{{ state.name }}</span>
    </template>
  </main>
  <aside v-if="selected">
    <NotePanel :id="selected" />
    <button class="close" :aria-label="texts.close" @click="selected = undefined">×</button>
  </aside>
</template>
