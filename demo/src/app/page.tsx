import { createRoot } from 'react-dom/client';
import { PropertyPanel } from 'sharelite/panel';
import { StoreProvider, useStatus } from 'sharelite/react';
import { showDrafts } from 'sharelite';
import { useCell } from '../cell';
import { language } from '../language';
import type { Opened } from '../open';
import { createEditor, type Editor } from '../site/editor';
import { Storyboard } from '../story/Storyboard';
import '../theme';
import { Stage } from '../view/stage';
import { Views } from '../view/Views';

export async function show(opened: Promise<Opened>): Promise<void> {
  const { store, user, viewer } = await opened;
  showDrafts(store);
  createRoot(document.getElementById('root')!).render(
    <StoreProvider store={store}>
      <Page stage={new Stage()} editor={createEditor(store, user, console.error, viewer)} />
    </StoreProvider>,
  );
}

function Page({ stage, editor }: { stage: Stage; editor: Editor }) {
  const { version, pending, connection, engine } = useStatus();
  useCell(language);
  return (
    <div style={{ display: 'grid', gridTemplate: '1fr auto / 1fr 300px', height: '100%' }} data-testid="ready">
      <main style={{ position: 'relative' }}>
        <Views stage={stage} editor={editor} />
      </main>
      <aside style={{ gridRow: 'span 2', overflow: 'auto' }}>
        <i
          data-testid="status"
          data-version={version}
          data-pending={pending}
          data-connection={connection}
          data-engine={engine}
        >
          {version}
        </i>
        <PropertyPanel path={useCell(editor.selection)} presence={editor.people.presence} confirm />
      </aside>
      <Storyboard stage={stage} editor={editor} />
    </div>
  );
}
