import { DeployError } from "../../context.ts";
import type { Project, Recipe } from "../recipe.ts";

export function javaRecipe(_project: Project): Recipe {
  throw new DeployError("pom.xml belongs to a project that Wherry cannot build by itself. Add a Dockerfile");
}
