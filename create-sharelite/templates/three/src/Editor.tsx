/** The editor of one project: scene tree, 3D view and property panel. Readers get the same page without the tools. */
import { ArrowLeft, FileUp, FolderUp, Plus, Redo2, Share2, Trash2, Undo2 } from 'lucide-react';
import { useState, type DragEvent } from 'react';
import { linkUrl, pathTo } from 'sharelite';
import type { AssetInput } from 'sharelite/assets';
import { PropertyPanel } from 'sharelite/panel';
import { RejectedEditList, ShareDialog, SyncStatus } from 'sharelite/react';
import { useCanWrite, usePresence, useStatus, useStore, useUndo } from 'sharelite/react';
import { addModel, addObject } from './edits';
import { home } from './login';
import { report } from './Notice';
import { SceneTree } from './SceneTree';
import { link, projects } from './server';
import { texts } from './texts';
import { Tool, Viewport } from './Viewport';

export function Editor({ title }: { title: string }) {
  const store = useStore();
  const canWrite = useCanWrite();
  const [selected, select] = useState<string>();
  const path = selected === undefined ? undefined : pathTo('object', selected);

  const addBox = () => select(addObject(store, { name: texts.box, shape: 'box', position: { y: 0.5, z: 3 } }));
  const remove = () => path && store.transact((t) => t.delete(path));
  const upload = (files: AssetInput) =>
    addModel(store, files)
      .then(({ id, uploaded }) => {
        select(id);
        return uploaded;
      })
      .catch(report);
  function chooseFiles(options: { multiple: true } | { webkitdirectory: true }) {
    const input = Object.assign(document.createElement('input'), { type: 'file' }, options);
    input.onchange = () => upload(input.files!);
    input.click();
  }
  function drop(event: DragEvent) {
    event.preventDefault();
    if (canWrite && event.dataTransfer.files.length > 0) upload(event.dataTransfer);
  }

  return (
    <div className="editor">
      <Header title={title} />
      <nav aria-label={texts.objects}>
        {canWrite && (
          <div className="tools">
            <Tool icon={Plus} label={texts.addBox} onClick={addBox} />
            <Tool icon={FileUp} label={texts.addFile} onClick={() => chooseFiles({ multiple: true })} />
            <Tool icon={FolderUp} label={texts.addFolder} onClick={() => chooseFiles({ webkitdirectory: true })} />
            <Tool icon={Trash2} label={texts.delete} disabled={!path} onClick={remove} />
          </div>
        )}
        <SceneTree selected={selected} onSelect={select} />
        <RejectedEditList />
      </nav>
      <main onDragOver={(event) => event.preventDefault()} onDrop={drop}>
        <Viewport selected={selected} onSelect={select} />
      </main>
      <aside>
        <PropertyPanel path={path} confirm>
          <p className="hint">{canWrite ? texts.hint : texts.readerHint}</p>
        </PropertyPanel>
      </aside>
    </div>
  );
}

function Header({ title }: { title: string }) {
  const { project } = useStore();
  const { role } = useStatus();
  const canWrite = useCanWrite();
  const { canUndo, canRedo, undo, redo } = useUndo();
  const [peers] = usePresence();
  const [isSharing, setSharing] = useState(false);
  return (
    <header>
      {!link && <Tool icon={ArrowLeft} label={texts.projects} onClick={() => location.assign(home)} />}
      <h1>{title}</h1>
      {[...peers].map(([client, { name = texts.guest }]) => (
        <span key={client} className="avatar" role="img" aria-label={name} title={name}>
          {[...name][0]}
        </span>
      ))}
      <SyncStatus />
      {!canWrite && <span className="badge">{texts.readOnly}</span>}
      {canWrite && <Tool icon={Undo2} label={texts.undo} disabled={!canUndo} onClick={undo} />}
      {canWrite && <Tool icon={Redo2} label={texts.redo} disabled={!canRedo} onClick={redo} />}
      {role === 'owner' && (
        <button className="primary" onClick={() => setSharing(true)}>
          <Share2 /> {texts.share}
        </button>
      )}
      <ShareDialog
        projects={projects}
        project={project}
        open={isSharing}
        onClose={() => setSharing(false)}
        linkUrl={(token) => linkUrl(token, home)}
        guestRole="guest"
        roleTitles={texts.roles}
      />
    </header>
  );
}
