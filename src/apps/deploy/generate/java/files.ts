/** The files whose content the recipe reads. */
export const javaFiles: readonly RegExp[] = [/^(pom\.xml|(build|settings)\.gradle(\.kts)?)$/];
