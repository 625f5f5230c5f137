/** The Secrets that are stored beside an app's record. The web console imports this file. */

/** The label on the Secret in which versions before 0.3.0 stored a DeployRequest. Its value is the app's name. */
export const savedFilesLabel = "wherry.io/deployed-files";

export const savedRequestKey = "request.json";

/** The key in that Secret for the deployed objects, as a list of ObjectRefs. Used only for plain manifests. */
export const savedObjectsKey = "objects.json";

export const savedFilesSecretName = (name: string) => `wherry-deploy-${name}`;

/**
 * The label on the Secret that stores a project's generated variables, one per key. The label's value is the normalized
 * project name.
 */
export const generatedValuesLabel = "wherry.io/generated-values";

export const generatedValuesSecret = (project: string) => `wherry-generated-${project}`;

/** The name of the Secret with a project's saved domain and variables. */
export const savedSettingsSecretName = (project: string) => `wherry-settings-${project}`;
