import { Command, Option } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { formatMegabytes } from "../../../lib/byte_size.ts";
import { exactImagesOf, exactNameOf, isExactName } from "../../../wherry_api/deploy/exact_images.ts";
import type { Cli } from "../../cli.ts";
import { listNodeImages } from "../../images/node_api.ts";
import { isSameImage } from "../../images/references.ts";
import { alignTabs, kubectlTableTabStops } from "../../output/tab_writer.ts";

interface Row {
  readonly image: string;
  readonly sizeBytes: number;
  readonly nodes: readonly string[];
  /**
   * The number of containers that use the image. The key is named `pods` for compatibility with existing JSON output.
   */
  readonly pods: number;
}

/**
 * Queries a node for its current images. Returns undefined if the node is unreachable or access is denied. The caller
 * then uses the Node's status, which lists only the 50 largest images and can be minutes old.
 */
const currentImages = (cli: Cli, node: string) => listNodeImages(cli, node, timeoutMs).catch(() => undefined);

const timeoutMs = 5000;

export function define(cli: Cli) {
  return new Command()
    .description("List the images on the nodes")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry images list")
    .action(async ({ output }) => {
      const { api } = await cli.session();
      const [nodes, pods] = await Promise.all([readList(api, nodeKind, undefined), readList(api, podKind, undefined)]);
      const usedImages = pods.flatMap(({ spec }) =>
        [...(spec.initContainers ?? []), ...spec.containers].map(({ image }) => image),
      );
      const tagsByExactName = new Map(pods.flatMap(exactImagesOf).map((one) => [exactNameOf(one), one.image]));
      const rows = new Map<string, Row>();
      const liveImages = await Promise.all(nodes.map(({ metadata }) => currentImages(cli, metadata.name)));
      for (const [index, { metadata, status }] of nodes.entries())
        for (const { names = [], sizeBytes = 0 } of liveImages[index] ?? status.images ?? []) {
          // Prefer a tag, which is more readable than a digest.
          const shown = [
            ...names.filter((name) => !isExactName(name)),
            ...names.flatMap((name) => tagsByExactName.get(name) ?? []),
          ];
          const image = shown.find((name) => !name.includes("@")) ?? shown[0];
          if (image === undefined) continue;
          const nodesSoFar = rows.get(image)?.nodes ?? [];
          const containerCount = usedImages.filter(
            (usedImage) => usedImage !== undefined && isSameImage(usedImage, image),
          ).length;
          rows.set(image, {
            image,
            sizeBytes: Number(sizeBytes),
            nodes: [...new Set([...nodesSoFar, metadata.name])],
            pods: containerCount,
          });
        }
      const sorted = [...rows.values()].sort((a, b) => (a.image < b.image ? -1 : 1));
      if (output === "json") return cli.print(JSON.stringify(sorted, null, 4));
      const lines = sorted.map(({ image, sizeBytes, nodes: nodeNames, pods: containerCount }) =>
        [image, `${formatMegabytes(sizeBytes)} MB`, nodeNames.join(","), String(containerCount)].join("\t"),
      );
      await cli.print(alignTabs(["IMAGE\tSIZE\tNODES\tCONTAINERS", ...lines].join("\n"), kubectlTableTabStops));
    });
}
