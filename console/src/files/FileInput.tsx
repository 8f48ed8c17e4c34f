import type { Store } from 'sharelite';
import { AssetPicker } from 'sharelite/forms/react';
import { StoreProvider } from 'sharelite/react';
import { language } from '../app/state';
import type { InputProps } from '../data/Input';
import { trackUpload } from './uploads';

/** The control for a property with `"format": "asset"`. */
export function FileInput({ store, leaf, text, onText, readOnly, ...input }: InputProps & { store: Store }) {
  return (
    <StoreProvider store={store}>
      <AssetPicker
        aria-label={leaf.name}
        aria-describedby={input['aria-describedby']}
        onBlur={input.onBlur}
        language={language.get() === 'zh' ? 'zh' : 'en'}
        value={text}
        pattern={leaf.schema.pattern as string | undefined}
        required={leaf.required && !leaf.nullable}
        readOnly={readOnly}
        onUpload={(uploaded) => trackUpload(store, uploaded)}
        onChange={(value) => onText?.(value ?? '')}
      />
    </StoreProvider>
  );
}
