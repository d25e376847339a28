// A diagram of the fleet, as this tab knows it: users, the edges that serve them, and the
// router that owns the topic of the room. For each event, a dot moves along the lines.

import { topicOf } from "../connection";
import { hue, must, svg } from "../dom";
import { clip, type Person } from "../identity";

const width = 340;
const owner = { x: width / 2, y: 30 };
const edgeY = 104;
const personY = 172;
const letter = 6.7; // width in pixels
const maxEdges = 4;
const maxPeople = 16;
const hop = 260; // milliseconds for a dot to move along one line
const pulseEvery = 120; // milliseconds; a burst of events causes one animation

interface Branch {
  id: string;
  x: number;
  people: Person[];
}

/** MeshMap draws the lines from users to edges and from edges to the owner. */
export class MeshMap {
  private readonly box = must<SVGSVGElement>("#map");
  private readonly threads = new Map<string, SVGPathElement>();
  private readonly dots = svg("g");
  private branches: Branch[] = [];
  private pulsedAt = 0;
  private readonly still = matchMedia("(prefers-reduced-motion: reduce)");

  /** show draws the diagram for these people; the first one is the user of this tab. */
  show(room: string, people: Person[]): void {
    this.branches = branchesOf(people);
    this.threads.clear();
    const below = svg("g");
    const above = svg("g");
    for (const branch of this.branches) this.drawBranch(branch, people[0]?.id ?? "", below, above);
    above.append(node(owner.x, owner.y, 9, "owner", ""), text(owner.x, owner.y - 16, "owner-label", `router that owns ${topicOf(clip(room, 20))}`));
    this.box.replaceChildren(below, this.dots, above);
    const edges = this.branches.map(({ id, people: on }) => `${id || "an edge"} with ${on.map(({ name }) => name).join(", ")}`);
    this.box.setAttribute("aria-label", `Edges and router: ${edges.join("; ")}`);
  }

  /** pulse moves a dot from a person to the owner, and from there to all people. */
  pulse(from: Person): void {
    const now = performance.now();
    if (this.still.matches || document.hidden || now - this.pulsedAt < pulseEvery) return;
    this.pulsedAt = now;
    const source = this.branches.find(({ people }) => people.some(({ id }) => id === from.id));
    if (!source) return;
    this.run(`p:${from.id}`, from.hue, 0, false);
    this.run(`e:${source.id}`, from.hue, hop, false);
    for (const branch of this.branches) {
      this.run(`e:${branch.id}`, from.hue, 2 * hop, true);
      for (const person of branch.people) this.run(`p:${person.id}`, from.hue, 3 * hop, true);
    }
  }

  private drawBranch(branch: Branch, me: string, below: Element, above: Element): void {
    below.append(this.thread(`e:${branch.id}`, owner.x, owner.y, branch.x, edgeY, null));
    const own = branch.people.some(({ id }) => id === me);
    above.append(edgeNode(branch, own, this.branches.length > 2 ? 10 : 20));
    const room = Math.min(34, width / this.branches.length / Math.max(1, branch.people.length));
    branch.people.forEach((person, index) => {
      const x = branch.x + (index - (branch.people.length - 1) / 2) * room;
      below.append(this.thread(`p:${person.id}`, branch.x, edgeY, x, personY, person.hue));
      const dot = node(x, personY, person.id === me ? 8 : 6, person.id === me ? "person own" : "person", person.name);
      hue(dot, person.hue);
      above.append(dot);
      if (person.id === me) above.append(text(x, personY + 22, "me-label", "you"));
    });
  }

  private thread(key: string, x1: number, y1: number, x2: number, y2: number, colour: number | null): SVGPathElement {
    const middle = (y1 + y2) / 2;
    const path = svg("path", { d: `M${x1} ${y1}C${x1} ${middle} ${x2} ${middle} ${x2} ${y2}`, class: colour === null ? "thread" : "thread person" });
    if (colour !== null) hue(path, colour);
    this.threads.set(key, path);
    return path;
  }

  private run(key: string, colour: number, delay: number, outward: boolean): void {
    const dot = svg("circle", { r: 4, class: "dot", visibility: "hidden" });
    hue(dot, colour);
    this.dots.append(dot);
    const begin = performance.now() + delay;
    const step = (now: number) => {
      const path = this.threads.get(key);
      const share = (now - begin) / hop;
      if (!path || share >= 1) return dot.remove();
      if (share >= 0) {
        const point = path.getPointAtLength(path.getTotalLength() * (outward ? share : 1 - share));
        dot.setAttribute("cx", String(point.x));
        dot.setAttribute("cy", String(point.y));
        dot.setAttribute("visibility", "visible");
      }
      requestAnimationFrame(step);
    };
    requestAnimationFrame(step);
  }
}

function branchesOf(people: Person[]): Branch[] {
  const byEdge = new Map<string, Person[]>();
  for (const person of people.slice(0, maxPeople)) {
    const known = byEdge.get(person.edge);
    if (known) known.push(person);
    else if (byEdge.size < maxEdges) byEdge.set(person.edge, [person]);
  }
  const ids = [...byEdge.keys()].sort();
  const gap = width / ids.length;
  return ids.map((id, index) => ({ id, x: gap * (index + 0.5), people: byEdge.get(id) ?? [] }));
}

// The names of pods differ only at their end.
function ending(id: string, length: number): string {
  return id.length > length ? `…${id.slice(1 - length)}` : id;
}

// The name is inside the node, because lines pass above and below it.
function edgeNode({ id, x }: Branch, own: boolean, letters: number): SVGGElement {
  const name = ending(id || "edge", letters);
  const size = name.length * letter + 14;
  return svg("g", { class: own ? "edge own" : "edge" }, id !== "" && svg("title", {}, id),
    svg("rect", { x: x - size / 2, y: edgeY - 10, width: size, height: 20, rx: 10 }),
    text(x, edgeY + 4, "edge-label", name));
}

function node(x: number, y: number, r: number, kind: string, title: string): SVGCircleElement {
  return svg("circle", { cx: x, cy: y, r, class: kind }, title !== "" && svg("title", {}, title));
}

function text(x: number, y: number, kind: string, content: string): SVGTextElement {
  return svg("text", { x, y, class: kind, "text-anchor": "middle" }, content);
}
