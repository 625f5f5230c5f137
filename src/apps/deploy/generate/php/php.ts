import { DeployError } from "../../context.ts";
import type { Project, Recipe } from "../recipe.ts";

export function phpRecipe(_project: Project): Recipe {
  throw new DeployError("composer.json belongs to a project that Wherry cannot build by itself. Add a Dockerfile");
}
