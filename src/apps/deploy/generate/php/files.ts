/** The files whose content the recipe reads. */
export const phpFiles: readonly RegExp[] = [
  /^(composer\.(json|lock)|auth\.json|\.php-version|config\/(database|view)\.php|web\/index\.php)$/,
];
