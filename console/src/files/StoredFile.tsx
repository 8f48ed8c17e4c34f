import type { Store } from 'sharelite';
import { AssetPicker } from 'sharelite/forms/react';
import { StoreProvider } from 'sharelite/react';
import { language } from '../app/state';

/** The file that a property refers to, with a preview and a link to download it. */
export function StoredFile({ store, label, value }: { store: Store; label: string; value: string }) {
  return (
    <StoreProvider store={store}>
      <AssetPicker aria-label={label} language={language.get() === 'zh' ? 'zh' : 'en'} value={value} readOnly />
    </StoreProvider>
  );
}
