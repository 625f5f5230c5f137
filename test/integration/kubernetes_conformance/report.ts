/** Reads Ginkgo's JSON report. */
import { z } from "zod";

const Spec = z.object({
  ContainerHierarchyTexts: z.string().array().nullable(),
  LeafNodeType: z.string(),
  LeafNodeText: z.string(),
  State: z.string(),
  Failure: z.object({ Message: z.string() }).optional(),
});
type Spec = z.infer<typeof Spec>;
const Report = z.object({ SpecReports: Spec.array().nullable() }).array();

export interface TestResult {
  readonly name: string;
  /** `skipped` means that the test skipped itself. */
  readonly outcome: "passed" | "failed" | "skipped";
  readonly message: string;
}

function resultOf({ ContainerHierarchyTexts, LeafNodeType, LeafNodeText, State, Failure }: Spec): TestResult[] {
  const isTest = LeafNodeType === "It";
  const isSkipped = State === "skipped" || State === "pending";
  // Ginkgo also reports the tests that were not selected, and the suite's own setup.
  if (Failure === undefined && (isSkipped || !isTest)) return [];
  const texts = [...(ContainerHierarchyTexts ?? []), LeafNodeText].filter((text) => text !== "");
  const outcome = isSkipped ? "skipped" : State === "passed" ? "passed" : "failed";
  return [{ name: isTest ? texts.join(" ") : LeafNodeType, outcome, message: Failure?.Message ?? "" }];
}

export const parseReport = (json: string): TestResult[] =>
  Report.parse(JSON.parse(json)).flatMap(({ SpecReports }) => (SpecReports ?? []).flatMap(resultOf));

/** A pattern for Ginkgo's `--focus` and `--skip` that matches `text` literally. */
export const literalPattern = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
