import { storePlugin } from 'sharelite/vue';
import { createApp } from 'vue';
import App from './App.vue';
import { store } from './store';

createApp(App).use(storePlugin(store)).mount('#app');
