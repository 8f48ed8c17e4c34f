import { useState } from 'react';
import { json, queries, request, usePolled } from '../app/api';
import { formatList, formatTime, t } from '../app/text';
import { ActionButton } from '../ui/controls';
import { DialogButton, Form, type ReadField } from '../ui/Dialog';
import { ErrorMessage, notify } from '../ui/messages';

const EVENTS = ['project.created', 'project.updated', 'project.deleted', 'project.changed', 'member.changed'];

interface Webhook {
  id: string;
  url: string;
  events: string[];
  state: {
    pending: number;
    dropped: number;
    last_success: number | null;
    last_failure: number | null;
    problem: string | null;
  };
}
type CreatedWebhook = Webhook & { secret: string };

export function Webhooks({ path }: { path: string }) {
  const { data, error } = usePolled<{ webhooks: Webhook[] }>(path);
  const [created, setCreated] = useState<CreatedWebhook[]>([]);
  const add = async (field: ReadField) => {
    const events = EVENTS.filter((event) => field(event));
    if (events.length === 0) throw new Error(t('Select at least one event.'));
    const webhook = await json<CreatedWebhook>('POST', path, { url: field('url'), events });
    setCreated((before) => [...before, webhook]);
  };
  const hideSecret = (id: string) => setCreated((before) => before.filter((webhook) => webhook.id !== id));
  return (
    <section className="card padded" aria-label={t('Webhooks')}>
      <div className="row spread">
        <h2>{t('Webhooks')}</h2>
        <DialogButton title={t('Add webhook')}>
          <Form action={t('Add')} onSubmit={add}>
            <label>
              URL
              <input name="url" type="url" required autoComplete="off" placeholder="https://example.com/sharelite" />
            </label>
            <fieldset>
              <legend>{t('Events')}</legend>
              {EVENTS.map((event) => (
                <label key={event} className="check">
                  <input type="checkbox" name={event} defaultChecked />
                  <code>{event}</code>
                </label>
              ))}
            </fieldset>
          </Form>
        </DialogButton>
      </div>
      <p className="soft">{t('The server sends a signed request to each URL when projects or members change.')}</p>
      <ErrorMessage error={error} />
      {created.map(({ id, url, secret }) => (
        <div key={id} className="notice good secret" role="status">
          <p>{t('Copy the signing secret for {url} now. It is not shown again.', { url })}</p>
          <div className="row">
            <input
              className="grow"
              readOnly
              aria-label={t('Signing secret')}
              value={secret}
              onFocus={({ target }) => target.select()}
            />
            {/* Pages without HTTPS have no clipboard. */}
            {navigator.clipboard && (
              <ActionButton action={() => navigator.clipboard.writeText(secret).then(() => notify(t('Copied.')))}>
                {t('Copy')}
              </ActionButton>
            )}
            <button onClick={() => hideSecret(id)}>{t('Done')}</button>
          </div>
        </div>
      ))}
      {data?.webhooks.map((webhook) => (
        <WebhookRow
          key={webhook.id}
          path={`${path}/${webhook.id}`}
          webhook={webhook}
          onRemoved={() => hideSecret(webhook.id)}
        />
      ))}
    </section>
  );
}

function WebhookRow({ path, webhook, onRemoved }: { path: string; webhook: Webhook; onRemoved: () => void }) {
  const { url, events, state } = webhook;
  const test = async () => {
    const { ok, status, problem } = await json<{ ok: boolean; status: number; problem: string }>(
      'POST',
      `${path}/test`,
    );
    void queries.invalidateQueries();
    if (!ok) throw new Error(t('The test failed: {problem}', { problem }));
    notify(t('The receiver answered with status {status}.', { status }));
  };
  const details = [
    EVENTS.every((event) => events.includes(event)) ? t('All events') : formatList(events),
    state.last_success !== null && t('last delivery {time}', { time: formatTime(state.last_success) }),
  ];
  return (
    <article className="row webhook" aria-label={url}>
      <div>
        <div className="row">
          <code>{url}</code>
          {state.problem !== null ? (
            <span className="badge bad">{t('failing')}</span>
          ) : (
            state.last_success !== null && <span className="badge good">{t('working')}</span>
          )}
          {state.pending > 0 && <span className="badge warning">{t('{n} pending', { n: state.pending })}</span>}
          {state.dropped > 0 && <span className="badge bad">{t('{n} discarded', { n: state.dropped })}</span>}
        </div>
        <small className="soft">{details.filter(Boolean).join(' · ')}</small>
        {state.problem !== null && (
          <small className="error">
            {state.last_failure !== null && `${formatTime(state.last_failure)} · `}
            {state.problem}
          </small>
        )}
      </div>
      <ActionButton action={test}>{t('Send test')}</ActionButton>
      <DialogButton className="danger" label={t('Remove')} title={t('Remove this webhook?')}>
        <Form danger action={t('Remove')} onSubmit={() => request('DELETE', path).then(onRemoved)}>
          <code>{url}</code>
          <p>{t('It gets no further events, including those that are pending.')}</p>
        </Form>
      </DialogButton>
    </article>
  );
}
