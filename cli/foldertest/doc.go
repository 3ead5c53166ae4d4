// Package foldertest tests `pinfold add` and `pinfold follow` with random, hostile folders.
package foldertest
