version: 2

updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A malicious release is usually withdrawn within days. Security updates do not wait.
    cooldown:
      default-days: 7
    groups:
      # The runtime is part of the executable, so it is tested apart from the other updates.
      bun:
        patterns: [bun, "@types/bun"]
      minor:
        update-types: [minor, patch]
    commit-message:
      prefix: deps

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/debian]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
    commit-message:
      prefix: ci
