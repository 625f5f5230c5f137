/** Converts a tmpfs mount to a memory-backed emptyDir volume. */
import { tmpfsOptionPattern } from "../../../wherry_api/deploy/compose_settings.ts";
import type { ConversionContext } from "../service/context.ts";
import { sizeQuantity } from "../syntax/units.ts";
import type { Fields, MountCollector } from "./collected.ts";

export function mountTmpfs(
  context: ConversionContext,
  collector: MountCollector,
  service: string,
  target: string,
  options: readonly string[],
) {
  for (const option of options.filter((one) => !tmpfsOptionPattern.test(one)))
    context.note`IgnoredTmpfsOption: services.${service}.tmpfs: the option ${option} is not supported and is ignored`;
  const size = options.map((option) => /^size=(\d+[kmg]?)$/i.exec(option)?.[1]).find(Boolean);
  collector.add({ emptyDir: memoryEmptyDir(size, service) }, { mountPath: target });
  collector.tmpfs[target] = options.filter((option) => tmpfsOptionPattern.test(option));
}

const memoryEmptyDir = (size: string | undefined, service: string): Fields => ({
  medium: "Memory",
  ...(size === undefined ? {} : { sizeLimit: sizeQuantity(size, `services.${service}`) }),
});
