contact_links:
  - name: Troubleshooting
    url: https://github.com/pinfold/pinfold/blob/main/docs/guide/troubleshooting.md
    about: The common problems, and their cures.
  - name: Report a vulnerability
    url: https://github.com/pinfold/pinfold/security/advisories/new
    about: Tell us in private, and not in an issue.
