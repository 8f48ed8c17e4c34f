import { QueryClientProvider } from '@tanstack/react-query';
import { createRoot } from 'react-dom/client';
import { queries } from './app/api';
import { App } from './app/App';
import { followLink } from './app/SignIn';
import './style.css';

followLink();
addEventListener('hashchange', followLink);

createRoot(document.getElementById('root')!, { onCaughtError: (error) => reportError(error) }).render(
  <QueryClientProvider client={queries}>
    <App />
  </QueryClientProvider>,
);
