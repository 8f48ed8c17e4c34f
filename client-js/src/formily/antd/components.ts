import { Select, Switch } from '@formily/antd-v5';
import type { SchemaReactComponents } from '@formily/react';
import { FormItem, Group, Vector } from './decorators.js';
import {
  ArrayCards,
  BytesInput,
  ColorPicker,
  JsonInput,
  NumberArray,
  NumberPicker,
  Slider,
  TextInput,
} from './inputs.js';
import { AssetPicker, ReferenceSelect, SharedTextArea } from './store-inputs.js';

/**
 * The components that `formilySchema` names, for `createSchemaField`: those of `@formily/antd-v5`, and the ones that it
 * lacks. They need a `StoreProvider`.
 */
export const components: SchemaReactComponents = {
  ArrayCards,
  AssetPicker,
  BytesInput,
  ColorPicker,
  FormItem,
  Group,
  Input: TextInput,
  JsonInput,
  NumberArray,
  NumberPicker,
  ReferenceSelect,
  Select,
  SharedTextArea,
  Slider,
  Switch,
  Vector,
};
