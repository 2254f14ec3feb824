blank_issues_enabled: true
contact_links:
  - name: Security
    url: https://github.com/quorum-lock/quorum-lock/security/advisories/new
    about: Report a vulnerability privately. This includes any way for an attacker to make two clients hold the same lock.
