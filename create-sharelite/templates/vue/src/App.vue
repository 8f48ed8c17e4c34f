<script setup lang="ts">
import { useList, usePresence, useStatus, useUndo } from 'sharelite/vue';
import { addNote, type Pointer } from './board';
import StickyNote from './StickyNote.vue';
import { texts } from './texts';

const notes = useList('note');
const status = useStatus();
const { peers } = usePresence<Pointer | null>();
const { canUndo, canRedo, undo, redo } = useUndo();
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
    <StickyNote v-for="note in notes" :key="note.id" :note />
    <template v-for="[client, { state }] in peers" :key="client">
      <span v-if="state?.name" class="pointer" :style="{ left: `${state.x}px`, top: `${state.y}px` }">{{ state.name }}</span>
    </template>
  </main>
</template>
