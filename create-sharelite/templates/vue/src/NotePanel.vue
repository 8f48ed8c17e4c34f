<script setup lang="ts">
import { mountPropertyPanel } from 'sharelite/panel';
import { useTemplateRef, watchPostEffect } from 'vue';
import { presence } from './board';
import { store } from './store';

const { id } = defineProps<{ id: string }>();
const element = useTemplateRef('element');
watchPostEffect((onCleanup) => {
  if (element.value) onCleanup(mountPropertyPanel(element.value, { store, presence, path: `note/${id}` }).unmount);
});
</script>

<template>
  <div ref="element" />
</template>
