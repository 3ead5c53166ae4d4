// Package kindtest lists all kinds of data that pinfold accepts. It makes a sample of each, and gives
// it to a peer as a user would. The callers let things happen to it, and check what is left.
//
// Other modules must not rely on this package. It can change with any version.
package kindtest
