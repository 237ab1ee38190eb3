contact_links:
  - name: Vulnerability
    url: https://github.com/fieldplane/fieldplane/security/policy
    about: Report a vulnerability privately, not in an issue.
