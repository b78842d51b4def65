// Writes the package's CommonJS form to cjs/, for `require` and Jest. `npm pack` runs this, without installing anything.
// It relies on the rules by which the server links these modules: see docs/internals/web-client.md.
/// <reference path="./src/stores/node-fs.d.ts" />

import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';

/** @param {string} names For example `a, b as c`. */
const pairsIn = (names) =>
    names
        .split(',')
        .map((name) => name.trim().split(' as '))
        .filter(([name]) => name);

/** @param {string} path @param {string} source */
function translate(path, source) {
    /** @type {string[][]} */
    const exported = [];
    /** @param {string} names @param {string} file */
    function load(names, file) {
        const bindings = pairsIn(names).map((pair) => pair.join(': '));
        return `const { ${bindings.join(', ')} } = require(${file});`;
    }
    const code = source
        .replace(/^import \* as (\w+) from (.*);$/gm, 'const $1 = require($2);')
        .replace(/^import \{([^}]*)\} from (.*);$/gm, (_, names, file) => load(names, file))
        .replace(/^export \{([^}]*)\}(?: from (.*))?;$/gm, (_, names, file) => {
            exported.push(
                ...pairsIn(names).map(([name, alias = name]) => [alias, file ? alias : name]),
            );
            return file ? load(names, file) : '';
        })
        .replace(
            /^export ((?:const|class|function|async function) (\w+))/gm,
            (_, declaration, name) => {
                exported.push([name, name]);
                return declaration;
            },
        );
    if (/^(import|export)\b/m.test(code))
        throw new Error(`${path} has a form of import or export that is not supported.`);
    return `'use strict'; ${code}\n${exported.map(([alias, name]) => `exports.${alias} = ${name};\n`).join('')}`;
}

/** @param {string} path @param {string} text */
async function write(path, text) {
    await mkdir(`cjs/${path}`.replace(/\/[^/]*$/, ''), { recursive: true });
    await writeFile(`cjs/${path}`, text);
}

await rm('cjs', { force: true, recursive: true });
const modules = ['index.js'];
for (const directory of ['omemo', 'src', 'vendor']) {
    const files = (await readdir(directory, { recursive: true })).filter((path) =>
        path.endsWith('.js'),
    );
    modules.push(...files.map((path) => `${directory}/${path.replaceAll('\\', '/')}`));
}
for (const path of modules) await write(path, translate(path, await readFile(path, 'utf8')));
for (const path of ['api.d.ts', 'node.d.ts', 'omemo.d.ts'])
    await write(path, await readFile(path, 'utf8'));
await write('package.json', '{ "type": "commonjs" }\n');
