/** Extends the built-in materials of three.js, which keeps their lights and shadows. */
import type { IUniform, Material } from 'three';

/** Code to insert after chunks of the shader, by their names. Declarations belong after `common`. */
type Insertions = Record<string, string>;

export interface Extension {
  name: string;
  uniforms?: Record<string, IUniform>;
  vertex?: Insertions;
  fragment?: Insertions;
}

export function extend<M extends Material>(material: M, ...extensions: Extension[]): M {
  const insert = (source: string, insertions: Insertions = {}): string =>
    source.replace(/#include <(\w+)>/g, (line, chunk: string) => `${line}\n${insertions[chunk] ?? ''}`);
  material.customProgramCacheKey = () => extensions.map(({ name }) => name).join();
  material.onBeforeCompile = (shader) => {
    for (const { uniforms, vertex, fragment } of extensions) {
      Object.assign(shader.uniforms, uniforms);
      shader.vertexShader = insert(shader.vertexShader, vertex);
      shader.fragmentShader = insert(shader.fragmentShader, fragment);
    }
  };
  return material;
}
