/**
 * Loaded before every test file (bunfig.toml). Property tests get a fixed seed, so a commit always tests the same
 * inputs. Random seeds belong to `bun run fuzz`.
 */
import { configureGlobal } from "fast-check";

configureGlobal({ seed: 1 });
