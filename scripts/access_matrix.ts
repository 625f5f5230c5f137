/** Generates src/sim/workloads/access/MATRIX.md from a simulated cluster: `bun scripts/access_matrix.ts`. */
import { writeFileSync } from "node:fs";
import { loadLazyModules } from "../src/sim/lazy_modules.test_support.ts";
import { measureAccess } from "../src/sim/workloads/access/matrix.ts";
import { matrixPage, matrixPath } from "../src/sim/workloads/access/page.ts";

await loadLazyModules();
writeFileSync(matrixPath, matrixPage(await measureAccess()));
