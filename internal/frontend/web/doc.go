// Package web serves the web page, on which people see whether their collection is safe.
//
// The server renders all pages with html/template. Each page has one Go file and one
// template with the same name, such as items.go and templates/items.html. The file
// static/app.js opens dialogs, submits forms without reloading the page, and updates the
// page when something changes.
//
// The web page uses the REST API like any other client. It bypasses the API only to log in a
// browser and to list folders, which no token may do. To log in, a user opens a link that
// `pinfold web` prints. The link works once, and gives the browser a cookie with an API token.
//
// No page waits for a picture. The browser asks for covers and thumbnails afterwards, and the search
// for a cover reads only a few blocks; see cover.go.
//
// The package guarantees:
//
//   - Other websites can neither read nor change anything, nor show the page in a frame.
//     Package httpserver checks where each request comes from.
//   - Servers on other ports of the same computer do not receive the cookie. See session.go.
//   - Only a login whose link came through the unix socket can list or follow the folders of this
//     computer. Config.API has the rights of that socket, so a handler must never pass it a path
//     from the browser, unless its route begins with followPath. See Server.private.
//   - HTML and scripts in the names of files and members have no effect.
//   - The browser sends no requests to other hosts.
package web
