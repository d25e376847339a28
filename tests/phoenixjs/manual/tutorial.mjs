// Assembles the files that a reader of docs/your-web-app.md and of its second page has after each step.

const secondPage = "edits-and-logouts.md";
/** This section of docs/members.md continues the app. */
const recipeHeading = "## Keep members joined\n";

/** @type {(text: string) => string[]} */
const sectionsOf = (text) => text.split(/^(?=## )/m);

/** @type {(text: string, language: string) => string[]} */
function fenced(text, language) {
  const all = [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)];
  return all.filter((match) => match[1] === language).map((match) => match[2]);
}

/**
 * append adds a block to Python code, and deletes the earlier functions that the block defines again.
 * @type {(code: string, block: string) => string}
 */
function append(code, block) {
  const names = [...block.matchAll(/^def (\w+)/gm)].map((match) => match[1]);
  const kept = names.reduce((rest, name) => rest.replace(new RegExp(`^def ${name}\\(.*\\n( .*\\n)*`, "m"), ""), code);
  return `${kept}\n${block}`;
}

/**
 * tutorial returns the app after the section with the heading step, or the finished app. read returns a file of the
 * repository, possibly that of an earlier release, whose tutorial has one page.
 * @type {(read: (file: string) => string, step?: string) => {rules: string, python: string, script: string}}
 */
export function tutorial(read, step) {
  const first = read("docs/your-web-app.md");
  const whole = first + (first.includes(`](${secondPage})`) ? read(`docs/${secondPage}`) : "");
  const recipe = sectionsOf(read("docs/members.md")).filter((section) => section.startsWith(recipeHeading));
  const sections = [...sectionsOf(whole), ...recipe];
  const last = step ? sections.findIndex((section) => section.startsWith(`## ${step}\n`)) : sections.length;
  if (last < 0) throw new Error(`the tutorial has no section "${step}"`);
  const text = sections.slice(0, last + 1).join("");
  const [rules = "", connect] = fenced(text, "yaml");
  return {
    rules: connect ? rules.replace(/^connect: token.*\n/m, connect) : rules,
    python: fenced(text, "python").reduce(append),
    script: fenced(text.slice(0, first.length), "js").join(""), // the second page's JavaScript is for the console
  };
}
