<script setup lang="ts">
import { computed } from 'vue';
import { deleteNote, dragNote, nudgeNote, updateNote, type Note } from './board';
import { texts } from './texts';

const { note } = defineProps<{ note: Note }>();
defineEmits<{ open: [] }>();
const text = computed({ get: () => note.text, set: (text) => updateNote(note, { text }) });
</script>

<template>
  <article class="note" :class="note.color" :style="{ left: `${note.x}px`, top: `${note.y}px` }">
    <button class="handle" :aria-label="texts.move" @pointerdown="dragNote(note, $event)" @keydown="nudgeNote(note, $event)" />
    <textarea v-model="text" maxlength="500" :placeholder="texts.placeholder" />
    <footer>
      <button class="properties" @click="$emit('open')">{{ texts.properties }}</button>
      <button class="delete" :aria-label="texts.delete" @click="deleteNote(note)">×</button>
    </footer>
  </article>
</template>
