/** The viewports and their tools. They fill the parent element. */
import { type ReactElement, type ReactNode, useEffect, useRef, useState } from 'react';
import { Box3, Vector3 } from 'three';
import { useCell } from '../cell';
import { t } from '../language';
import type { Editor } from '../site/editor';
import { Compass, Credits, Legend, Loads } from './Notes';
import { Panorama } from './Panorama';
import { showSite } from './showSite';
import type { Stage } from './stage';
import { Toolbar } from './Toolbar';
import type { Projection } from './viewport';
import './views.css';

export interface ViewProps {
  stage: Stage;
  editor: Editor;
}

/** Without `hasTools`, users can only look around, as on a wall display. */
export function Views({ stage, editor, hasTools = true }: ViewProps & { hasTools?: boolean }): ReactElement {
  const [hasPlan, setHasPlan] = useState(false);
  const hasViewport = useCell(stage.viewports).length > 0;
  const panorama = useCell(stage.panorama);
  // Effects of children run first, so the main viewport exists by now.
  useEffect(() => showSite(stage, editor, hasTools), [stage, editor, hasTools]);
  return (
    <div className="views" data-tool={useCell(editor.tool)}>
      <div className="panes" inert={panorama !== undefined}>
        <Pane stage={stage} projection="perspective" label={t('3D view')} testId="viewport">
          {hasViewport && <Compass stage={stage} editor={editor} />}
        </Pane>
        {hasPlan && <Pane stage={stage} projection="plan" label={t('Plan view')} testId="plan" />}
        {hasViewport && hasTools && <Toolbar {...{ stage, editor, hasPlan, setHasPlan }} />}
        <div className="view-notes">
          <Loads stage={stage} editor={editor} />
          <Legend stage={stage} editor={editor} />
        </div>
      </div>
      {panorama && <Panorama key={panorama} stage={stage} editor={editor} path={panorama} />}
      <Credits stage={stage} editor={editor} />
    </div>
  );
}

/** A plan starts with about as much of the site as the main view shows. */
function nearTarget(stage: Stage): Box3 {
  const { controls } = stage.viewports.get()[0]!;
  return new Box3().expandByPoint(controls.getTarget(new Vector3())).expandByScalar(controls.distance / 3);
}

interface PaneProps {
  stage: Stage;
  projection: Projection;
  label: string;
  testId: string;
  children?: ReactNode;
}

export function Pane({ stage, projection, label, testId, children }: PaneProps): ReactElement {
  const element = useRef<HTMLDivElement>(null);
  const [problem, setProblem] = useState<'unsupported' | 'lost'>();
  useEffect(() => {
    try {
      const remove = stage.addViewport(element.current!, projection);
      const viewport = stage.viewports.get().at(-1)!;
      viewport.isContextLost.watch((isLost) => setProblem(isLost ? 'lost' : undefined));
      if (projection === 'plan') viewport.frame(nearTarget(stage), false);
      return remove;
    } catch (error) {
      if (!/WebGL/.test(String(error))) throw error;
      return setProblem('unsupported');
    }
  }, [stage, projection]);
  return (
    <section className="pane" aria-label={label}>
      <div className="viewport" ref={element} data-testid={testId} />
      {problem && (
        <p className="view-problem card" role="alert">
          {problem === 'lost'
            ? t('The graphics card was reset. The view returns in a moment; otherwise, reload the page.')
            : t('The 3D view needs WebGL 2. Turn on hardware acceleration, or use another browser.')}
        </p>
      )}
      {children}
    </section>
  );
}
