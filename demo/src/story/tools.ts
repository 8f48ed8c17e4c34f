/** The tools that add annotations, drawings, measurements and routes. */
import { newId, pathTo, type Unsubscribe } from 'sharelite';
import { CHINESE } from '../chinese';
import { language, t } from '../language';
import type { Drag } from '../site/editing';
import type { Editor } from '../site/editor';
import { tableOf, type Vector } from '../site/rows';
import type { Stage } from '../view/stage';
import { all, listen, on } from '../view/subscriptions';
import { rounded } from '../view/transforms';
import type { Viewport } from '../view/viewport';

const SKETCHES = {
  draw: { list: 'drawing', name: 'New drawing', values: {} },
  measure: { list: 'drawing', name: 'New measurement', values: { measured: true } },
  route: { list: 'route', name: 'New route', values: { line: { color: '#7fb2ff', dash: 'dotted' } } },
} as const;
type SketchTool = keyof typeof SKETCHES;
const isSketchTool = (tool: string): tool is SketchTool => tool in SKETCHES;
/** A click this near to a point hits it. */
const SNAP_PIXELS = { mouse: 8, touch: 20 };

export const newRow = (name: keyof typeof CHINESE) => ({ id: newId(), name, chineseName: CHINESE[name] });

/** A line while it is drawn. It is a row in a draft, so colleagues see it grow and it becomes one commit. */
class Sketch {
  readonly points: Vector[] = [];
  readonly path: string;
  private readonly drag: Drag;
  /** The id of the next point, which follows the pointer until a click fixes it. */
  private next = newId();

  constructor(
    private readonly editor: Editor,
    readonly tool: SketchTool,
  ) {
    const { list, name, values } = SKETCHES[tool];
    const row = { ...newRow(name), ...values };
    this.path = pathTo(list, row.id);
    this.drag = editor.editing.startDrag();
    this.drag.write((t) => t.insert(list, row));
  }

  /** Without a position, removes the point that follows the pointer. */
  preview(at: Vector | undefined): void {
    const position = at && { x: at.x, y: at.y, z: at.z };
    const list = `${this.path}/points` as `drawing/${string}/points`;
    const point = `${list}/${this.next}` as const;
    this.drag.write((t) => {
      if (!position) t.delete(point);
      else if (t.get(point)) t.set(point, { position });
      else t.insert(list, { id: this.next, position });
    });
  }

  add(position: Vector): void {
    this.preview(position);
    this.points.push(position);
    this.next = newId();
  }

  save(closed: boolean): void {
    this.preview(undefined);
    if (closed) this.drag.write((t) => t.set(this.path, { closed }));
    this.drag.save();
    this.editor.selection.set([this.path]);
  }

  cancel(): void {
    this.drag.cancel();
    if (this.editor.selection.get().includes(this.path)) this.editor.selection.set([]);
  }
}

export function addStoryTools(stage: Stage, editor: Editor): Unsubscribe {
  const { store, editing, selection, tool } = editor;
  const bar = Object.assign(document.createElement('div'), { className: 'sketch-bar' });
  const hint = bar.appendChild(document.createElement('span'));
  const cancelButton = bar.appendChild(Object.assign(document.createElement('button'), { className: 'button' }));
  const finishButton = bar.appendChild(
    Object.assign(document.createElement('button'), { className: 'button primary' }),
  );
  let sketch: Sketch | undefined;

  function showBar(): void {
    const count = sketch?.points.length ?? 0;
    const canClose = count > 2 && tool.get() !== 'route';
    if (tool.get() === 'annotate') hint.textContent = t('Click where the annotation belongs');
    else if (canClose) hint.textContent = t('Add points, or click the first one to close the line');
    else hint.textContent = t(count === 0 ? 'Click the first point' : 'Click the next point');
    cancelButton.textContent = t('Cancel');
    Object.assign(finishButton, { textContent: t('Finish'), disabled: count < 2, hidden: tool.get() === 'annotate' });
    if (tool.get() === 'annotate' || isSketchTool(tool.get())) stage.viewports.get()[0]?.overlay.append(bar);
    else bar.remove();
  }

  function end(how: 'cancel' | 'open' | 'closed'): void {
    const ended = sketch;
    sketch = undefined;
    if (how === 'cancel' || !ended || ended.points.length < 2) ended?.cancel();
    else ended.save(how === 'closed');
  }

  function leave(how: Parameters<typeof end>[0]): void {
    end(how);
    tool.set('select');
  }

  function annotate(position: Vector, surface = ''): void {
    const element = tableOf(surface) === 'element' ? store.get(surface as `element/${string}`)?.id : undefined;
    const row = { ...newRow('New annotation'), position, element };
    if (editing.transact((t) => t.insert('annotation', row))) selection.set([pathTo('annotation', row.id)]);
    tool.set('select');
  }

  /** Whether the pointer is on the first point, where a click closes the line, or on the last, where it ends it. */
  function endingAt(viewport: Viewport, event: PointerEvent): 'open' | 'closed' | undefined {
    const { left, top } = viewport.element.getBoundingClientRect();
    const reach = SNAP_PIXELS[event.pointerType === 'touch' ? 'touch' : 'mouse'];
    const isOn = (point: Vector | undefined): boolean =>
      ((point && viewport.project(point))?.distanceTo({ x: event.x - left, y: event.y - top }) ?? Infinity) < reach;
    if (sketch && sketch.tool !== 'route' && sketch.points.length > 2 && isOn(sketch.points[0])) return 'closed';
    return isOn(sketch?.points.at(-1)) ? 'open' : undefined;
  }

  function onClick(viewport: Viewport, event: PointerEvent): void {
    const chosen = tool.get();
    if ((chosen !== 'annotate' && !isSketchTool(chosen)) || bar.contains(event.target as Node)) return;
    // The second click of a double click lands on the last point.
    const ending = endingAt(viewport, event);
    if (ending) return sketch!.points.length > 1 ? leave(ending) : undefined;
    const hit = viewport.pick(event);
    if (!hit) return;
    const position = rounded(hit.point, 3);
    if (chosen === 'annotate') return annotate(position, hit.path);
    sketch ??= new Sketch(editor, chosen);
    sketch.add(position);
    selection.set([sketch.path]);
    showBar();
  }

  function onMove(viewport: Viewport, event: PointerEvent): void {
    if (!sketch || event.buttons !== 0) return;
    const ending = endingAt(viewport, event);
    if (ending || bar.contains(event.target as Node))
      sketch.preview(ending === 'closed' ? sketch.points[0] : undefined);
    else sketch.preview(viewport.pick(event)?.point);
  }

  function onKey(event: KeyboardEvent): void {
    if (!sketch || (event.target as Element).closest('input, textarea, select, dialog')) return;
    if (event.key !== 'Escape' && (event.key !== 'Enter' || event.target === cancelButton)) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    leave(event.key === 'Enter' ? 'open' : 'cancel');
  }

  /** The row disappears if the panel's draft around it is cancelled, or if the user deletes it. */
  function onRowsChanged(): void {
    queueMicrotask(() => sketch && !store.get(sketch.path) && leave('cancel'));
  }

  cancelButton.onclick = () => leave('cancel');
  finishButton.onclick = () => leave('open');
  return all(
    on(window, 'keydown', onKey),
    stage.eachViewport((viewport) =>
      all(
        listen(viewport.onClick, (event) => onClick(viewport, event)),
        on(viewport.element, 'pointermove', (event) => onMove(viewport, event)),
      ),
    ),
    // Choosing another tool keeps what was drawn.
    tool.watch(() => end('open')),
    tool.watch(showBar),
    language.watch(showBar),
    editing.pastVersion.watch(() => sketch && leave('cancel')),
    store.subscribe({ rows: 'drawing' }, onRowsChanged),
    store.subscribe({ rows: 'route' }, onRowsChanged),
    () => end('cancel'),
    () => bar.remove(),
  );
}
