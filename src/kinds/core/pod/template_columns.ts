import type { Column, Observed } from "../../kind.ts";
import { wide } from "../../machinery/columns.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Container } from "./container.ts";

/** The "Containers" and "Images" columns that `-o wide` shows for workloads with a pod template. */
export function templateColumns<T>(
  containersOf: (object: Observed<T>) => readonly DeepReadonly<Container>[] | undefined,
): Column<T>[] {
  return [
    wide({
      name: "Containers",
      type: "string",
      description: "The names of the template's containers.",
      cell: (object) => (containersOf(object) ?? []).map(({ name }) => name).join(","),
    }),
    wide({
      name: "Images",
      type: "string",
      description: "The images of the template's containers.",
      cell: (object) => (containersOf(object) ?? []).map(({ image }) => image).join(","),
    }),
  ];
}
