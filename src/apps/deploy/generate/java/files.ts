/** The files whose content the recipe reads. */
export const javaFiles: readonly RegExp[] = [
  /^([\w.-]+\/){0,3}(pom\.xml|[\w.-]+\.gradle(\.kts)?)$|^build(Src|-logic)\/src\/main\/\w+\/[\w.-]+\.gradle(\.kts)?$/,
  /^(gradle\.properties|gradle\/libs\.versions\.toml|gradle\/wrapper\/gradle-wrapper\.properties)$/,
  /^(system\.properties|\.java-version|\.sdkmanrc|(\.mvn\/)?settings\.xml)$/,
  /^([\w.-]+\/){0,2}src\/main\/resources\/(application(-[\w-]+)?\.(properties|ya?ml|conf)|(schema|data)[\w-]*\.sql)$/,
  // The likely places of a main method.
  /^([\w.-]+\/)?src\/main\/(java|kotlin)\/((\w+\/){0,3}\w+|(\w+\/)+\w*(Main|App|Application|Server|Verticle))\.(java|kt)$/,
];
