/** A TypeDoc plugin that names modules as users import them, and gives destructured parameters a readable name. */
import { Converter, ReflectionKind } from 'typedoc';

export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE, (_, reflection) => {
    if (reflection.name === '__namedParameters') reflection.name = 'options';
    if (reflection.kindOf(ReflectionKind.Module))
      reflection.name = `sharelite/${reflection.name}`.replace(/\/(index|tools)\b/, '');
  });
}
