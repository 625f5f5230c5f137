/** The files whose content the recipe reads. */
export const phpFiles: readonly RegExp[] = [
  /^(composer\.(json|lock)|auth\.json|\.php-version|config\/(database|view)\.php|web\/index\.php)$/,
  // The configuration that a Procfile gives to Heroku's server.
  /^(?!vendor\/)([\w.-]+\/){0,2}[\w.-]+\.conf(\.php|\.erb)?$/,
];
