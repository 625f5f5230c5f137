/** The files that a framework may take settings from, also through an import. */
export const configFile =
  /^(([\w.-]+\/){0,2}src\/main\/resources\/(config\/)?(?!messages)|(config\/)?(?=application))[\w.-]+\.(properties|ya?ml)$/;

/** The files whose content the recipe reads. */
export const javaFiles: readonly RegExp[] = [
  /^([\w.-]+\/){0,3}(pom\.xml|[\w.-]+\.gradle(\.kts)?)$|^build(Src|-logic)\/src\/main\/\w+\/[\w.-]+\.gradle(\.kts)?$/,
  /^(gradle\.properties|gradle\/libs\.versions\.toml|gradle\/wrapper\/gradle-wrapper\.properties)$/,
  /^(system\.properties|\.java-version|\.sdkmanrc|(\.mvn\/)?settings\.xml)$/,
  configFile,
  /^([\w.-]+\/){0,2}src\/main\/resources\/(application(-[\w-]+)?\.conf|([\w-]+\/){0,2}(schema|data)[\w-]*\.sql)$/,
  // The likely places of a main method.
  /^([\w.-]+\/)?src\/main\/(java|kotlin)\/((\w+\/){0,3}\w+|(\w+\/)+\w*(Main|App|Application|Server|Verticle))\.(java|kt)$/,
];
