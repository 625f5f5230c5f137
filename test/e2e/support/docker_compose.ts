/** The real Docker Compose, from conda-forge. */
import { optionalCondaProgram } from "../../../scripts/conda_forge.ts";

/** The path of the executable, or null if it cannot be installed. */
export const installedCompose = (): string | null => optionalCondaProgram("docker-compose", "docker-compose>=5");
