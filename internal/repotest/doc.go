// Package repotest contains only tests. They check the repository as a whole: which package
// imports which, how the tests are laid out, the words in texts for users, and that the
// documents agree with the code.
package repotest
