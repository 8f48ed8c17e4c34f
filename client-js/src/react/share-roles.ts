/** How the share dialog offers and shows roles with their parameters. */
import { createElement as h, type ReactElement } from 'react';
import { parameterText, readParameter } from '../projects/contract-roles.js';
import type { ContractRole, GrantedRole, RoleParameter } from '../projects/projects-api.js';
import type { ShareTexts } from './share-texts.js';

/** A role that is being chosen, with the typed texts of its parameters. */
export interface RoleChoice {
  role: string;
  typed: ReadonlyMap<string, string>;
}

/** Stands for rules in the place of a name. No contract can have a role with this name. */
const CUSTOM = 'custom';

export const choiceOf = (role: string): RoleChoice => ({ role, typed: new Map() });
export const roleName = ({ role }: GrantedRole): string => (typeof role === 'string' ? role : CUSTOM);

/** The roles of one project. `defined` is undefined if its contract could not be loaded. */
export class ShareRoles {
  constructor(
    private readonly defined: readonly ContractRole[] | undefined,
    private readonly texts: ShareTexts,
    private readonly titles: Readonly<Record<string, string>> = {},
  ) {}

  /** The names to offer. They include `current`, even if it cannot be granted any more. */
  names(builtIn: readonly string[], current?: string): string[] {
    const names = [...builtIn, ...(this.defined ?? []).map(({ name }) => name)];
    return current === undefined || names.includes(current) ? names : [...names, current];
  }

  readonly label = (name: string): string => {
    const { roles, unknownRole } = this.texts;
    if (Object.hasOwn(roles, name)) return roles[name as keyof typeof roles];
    if (this.defined?.every((role) => role.name !== name)) return unknownRole(name);
    return Object.hasOwn(this.titles, name) ? this.titles[name]! : name;
  };

  parameters(role: string): readonly RoleParameter[] {
    return this.defined?.find(({ name }) => name === role)?.parameters ?? [];
  }

  /** Such as `layers: L3, L4`; empty without parameters. */
  describe({ parameters }: GrantedRole): string {
    const shown = (value: unknown): string =>
      [value]
        .flat()
        .map((item) => (typeof item === 'string' ? item : JSON.stringify(item)))
        .join(', ');
    return Object.entries(parameters)
      .map(([name, value]) => `${name}: ${shown(value) || this.texts.noValues}`)
      .join(' · ');
  }

  /** The choice of `role`, with the values that a grant has for parameters of the same name. */
  choice(role: string, { parameters }: GrantedRole): RoleChoice {
    const known = this.parameters(role).filter(({ name }) => Object.hasOwn(parameters, name));
    return { role, typed: new Map(known.map((each) => [each.name, parameterText(each, parameters[each.name])])) };
  }

  /** Throws StoreError if a text is invalid. */
  granted({ role, typed }: RoleChoice): GrantedRole {
    const values = this.parameters(role).map((each) => [each.name, readParameter(each, typed.get(each.name) ?? '')]);
    return { role, parameters: Object.fromEntries(values) };
  }

  inputs(choice: RoleChoice, choose: (choice: RoleChoice) => void): ReactElement[] {
    return this.parameters(choice.role).map(({ name, isList }) =>
      h(
        'label',
        { key: name, className: 'sharelite-row sharelite-parameter' },
        h('span', null, name),
        h('input', {
          type: 'text',
          placeholder: isList ? this.texts.listHint : undefined,
          autoCapitalize: 'none',
          autoComplete: 'off',
          spellCheck: false,
          value: choice.typed.get(name) ?? '',
          onChange: (event) => choose({ ...choice, typed: new Map(choice.typed).set(name, event.target.value) }),
        }),
      ),
    );
  }
}
