/** Links as URLs. The token is in the fragment, which browsers send neither to servers nor as a referrer. */
import { projectOfLink } from '../sync/link-token.js';

/** The URL of a page, by default the current one, with `#link=<token>`. */
export function linkUrl(token: string, page: string = location.href): string {
  return new URL(`#link=${token}`, page).href;
}

/** The options for `openStore` or `openViewer` in a URL from `linkUrl`; undefined if it has no link. */
export function readLink(url: string = location.href): { project: string; token: string } | undefined {
  const token = new URLSearchParams(new URL(url).hash.slice(1)).get('link') ?? '';
  const project = projectOfLink(token);
  return project === undefined ? undefined : { project, token };
}
