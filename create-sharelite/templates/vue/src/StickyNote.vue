<script setup lang="ts">
import { computed } from 'vue';
import { COLORS, deleteNote, dragNote, nudgeNote, updateNote, type Note } from './board';
import { texts } from './texts';

const { note } = defineProps<{ note: Note }>();
const text = computed({ get: () => note.text, set: (text) => updateNote(note, { text }) });
</script>

<template>
  <article class="note" :class="note.color" :style="{ left: `${note.x}px`, top: `${note.y}px` }">
    <button class="handle" :aria-label="texts.move" @pointerdown="dragNote(note, $event)" @keydown="nudgeNote(note, $event)" />
    <textarea v-model="text" maxlength="500" :placeholder="texts.placeholder" />
    <footer>
      <button v-for="color in COLORS" :key="color" class="swatch" :class="color" :aria-label="texts.colors[color]" @click="updateNote(note, { color })" />
      <button class="delete" :aria-label="texts.delete" @click="deleteNote(note)">×</button>
    </footer>
  </article>
</template>
