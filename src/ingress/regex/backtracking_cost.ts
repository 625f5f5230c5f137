import type { RegexNode } from "./pcre_parser.ts";

interface Cost {
  /** The number of steps needed to try every possible match of the node at one position. */
  readonly steps: number;
  /** The number of possible matches. The rest of the pattern is tried once for each match. */
  readonly matchCount: number;
}

const singleStep: Cost = { steps: 1, matchCount: 1 };

/** An upper bound for the steps of a backtracking engine on any input of `length` bytes. */
export function backtrackingSteps(root: RegexNode, length: number): number {
  return costOf(withoutGreedyTail(root), length).steps;
}

/**
 * Reduces a trailing repeat such as `.*` to its minimum count. Nothing after a trailing repeat can fail, so the engine
 * never backtracks into the repeat.
 */
function withoutGreedyTail(node: RegexNode): RegexNode {
  if (node.kind === "repeat" && node.body.kind === "bytes") return { ...node, max: node.min };
  if (node.kind === "group") return { ...node, body: withoutGreedyTail(node.body) };
  if (node.kind === "choice") return { ...node, items: node.items.map(withoutGreedyTail) };
  if (node.kind !== "sequence") return node;
  return { ...node, items: [...node.items.slice(0, -1), ...node.items.slice(-1).map(withoutGreedyTail)] };
}

function costOf(node: RegexNode, length: number): Cost {
  switch (node.kind) {
    case "bytes":
    case "assertion":
      return singleStep;
    case "backreference":
      return { steps: length, matchCount: 1 };
    case "group":
      return costOf(node.body, length);
    case "lookaround":
      return { steps: costOf(node.body, length).steps, matchCount: 1 };
    case "sequence":
      return node.items
        .map((item) => costOf(item, length))
        .reduce(
          (a, b) => ({ steps: a.steps + a.matchCount * b.steps, matchCount: a.matchCount * b.matchCount }),
          singleStep,
        );
    case "choice":
      return node.items
        .map((item) => costOf(item, length))
        .reduce((a, b) => ({ steps: a.steps + b.steps, matchCount: a.matchCount + b.matchCount }));
    case "repeat": {
      const body = costOf(node.body, length);
      const count = Math.max(node.min, Math.min(node.max, length));
      if (count === 0) return singleStep;
      if (body.matchCount === 1) return { steps: count * body.steps, matchCount: count - node.min + 1 };
      const matchCount = 2 * body.matchCount ** count;
      return { steps: matchCount * body.steps, matchCount };
    }
  }
}
