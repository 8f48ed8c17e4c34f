import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { StoreProvider } from 'sharelite/react';
import { App } from './App';
import { store } from './store';

createRoot(document.getElementById('app')!).render(
  <StrictMode>
    <StoreProvider store={store}>
      <App />
    </StoreProvider>
  </StrictMode>,
);
