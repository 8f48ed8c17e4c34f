/** The viewports and their tools. They fill the parent element. */
import { useEffect, useRef, type ReactElement } from 'react';
import type { Editor } from '../site/editor';
import { showSite } from './showSite';
import type { Stage } from './stage';
import './views.css';

export function Views({ stage, editor }: { stage: Stage; editor: Editor; hasTools?: boolean }): ReactElement {
  const main = useRef<HTMLDivElement>(null);
  useEffect(() => stage.addViewport(main.current!), [stage]);
  useEffect(() => showSite(stage, editor), [stage, editor]);
  return (
    <div className="views">
      <div className="viewport" ref={main} data-testid="viewport" />
    </div>
  );
}
