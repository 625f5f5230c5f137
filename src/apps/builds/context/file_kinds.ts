/** Tells by a path's name whether it is an env file, or something that no app needs from a checkout. */

const envFileName = /(^|\/)(\.env([._-][^/]*|rc)?|[^/]+\.env)$/;
const sampleName = /(^|[/._-])(example|sample|template|dist)(\.env)?$/;

export const isEnvFileName = (path: string): boolean => envFileName.test(path) && !sampleName.test(path);

const caches = [
  /node_modules|bower_components|\.?venv|__pycache__|__pypackages__|[^/]*\.egg-info|\.eggs|\.tox|\.nox|\.hypothesis/,
  /[^/]*\.(py[co]|tsbuildinfo|log|pid)|\.?(cache|tmp|temp)|\.[^/]*cache|logs?|\.coverage|coverage|htmlcov|\.nyc_output/,
  /\.(gradle|turbo|nx|angular|vite|npm|pnpm-store|terraform|direnv)|\.husky\/_|\.yarn\/(install-state\.gz|unplugged)/,
  /storage\/(framework(\/\w+)?|debugbar|pail)|next-env\.d\.ts|test-results|playwright-report/,
];
const editorsFiles = [
  /\.(idea|vscode|vs|fleet|zed|history|settings|project|classpath|cursor|claude|aider[^/]*)|nbproject|CLAUDE\.local\.md/,
  /[^/]*(\.(sw[a-p]|iml|bak|orig|tmp|sublime-\w+|code-workspace)|~)|\.#[^/]*|#[^/]*#/,
  /\.DS_Store|\._[^/]*|Thumbs\.db|desktop\.ini/,
];
const disposable = new RegExp(`(^|/)(${[...caches, ...editorsFiles].map(({ source }) => source).join("|")})$`);

/** Whether the path is a cache, a log or an editor's file. The directories above it are not considered. */
export const isDisposable = (path: string): boolean => disposable.test(path);

/** Whether the directory has other people's packages, whose env files are samples or their tests'. */
export const isPackageDirectory = (path: string): boolean =>
  /(^|\/)(node_modules|bower_components|vendor|\.?venv|site-packages)$/.test(path);
