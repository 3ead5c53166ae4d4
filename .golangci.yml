# ./check runs golangci-lint with this file. CONTRIBUTING.md says how.
version: "2"

run:
  build-tags: [secondtier]
  allow-parallel-runners: true # otherwise all users of a computer share one lock file

linters:
  default: standard
  settings:
    errcheck:
      # Commands print to the terminal with these, and could tell nobody of an error.
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]

issues:
  # Only lines that are new since this release count. ./check and .ci/run read this line.
  new-from-rev: 9bdfa5e8801064629ace4ca2928b58416ebe668b
  max-issues-per-linter: 0
  max-same-issues: 0
