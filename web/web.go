// Package web serves the demo page, a chat room, and the pages of the dashboard. Vite builds
// them, and this package embeds them. The demo requests the version of Skein from /demo.json,
// and connects to /socket of the same origin. All functions may be called concurrently.
package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"html"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

//go:embed all:dist
var dist embed.FS

// Info describes the process that serves the page.
type Info struct {
	Edge    string `json:"edge"`    // id of the edge
	Version string `json:"version"` // of its software

	// Rooms is the beginning of the topics that the page joins; empty for "room:".
	Rooms string `json:"rooms,omitempty"`
}

// index is the name of the files that contain pages.
const index = "index.html"

// HeaderEdge is the header with the id of the edge in every response of [Handler].
const HeaderEdge = "X-Skein-Edge"

// The page only needs its own scripts and styles, and connections to its own origin,
// which include its WebSocket.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

const (
	cacheForever = "public, max-age=31536000, immutable" // names below /assets/ contain a hash of the content
	cacheNever   = "no-cache"                            // stored, but checked with the ETag before each use
	cacheNothing = "no-store"
)

// Handler serves the demo at / and info at /demo.json.
func Handler(info func() Info) http.Handler {
	return &handler{files: embedded(), page: "/", info: info}
}

// Dashboard serves the dashboard at /dashboard/, and its scripts and styles below /assets/.
func Dashboard() http.Handler {
	return &handler{files: embedded(), page: "/dashboard/"}
}

type handler struct {
	files map[string]file // by URL path
	page  string          // path of the only page to serve
	info  func() Info     // nil for the dashboard
}

// embedded returns the files that Vite built.
var embedded = sync.OnceValue(func() map[string]file { //nolint:gochecknoglobals // a constant
	root, err := fs.Sub(dist, "dist")
	if err != nil { // impossible: the embed directive names the folder
		return nil
	}
	return load(root)
})

type file struct {
	name    string
	content []byte
	etag    string
	cache   string
}

// load reads all files except hidden ones.
func load(root fs.FS) map[string]file {
	files := make(map[string]file)
	visit := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return err
		}
		content, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		files["/"+name] = newFile(name, content)
		return nil
	}

	if err := fs.WalkDir(root, ".", visit); err != nil {
		return nil // reading an embedded folder cannot fail
	}
	return files
}

func newFile(name string, content []byte) file {
	sum := sha256.Sum256(content)
	f := file{name: name, content: content, etag: `"` + hex.EncodeToString(sum[:12]) + `"`, cache: cacheNever}
	if strings.HasPrefix(name, "assets/") {
		f.cache = cacheForever
	}
	return f
}

// ServeHTTP implements [http.Handler].
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	secure(w.Header())
	var info Info
	if h.info != nil {
		info = h.info()
		w.Header().Set(HeaderEdge, info.Edge)
	}

	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
		return
	}

	name := r.URL.Path
	if name == h.page {
		name += index
	}
	f, found := h.files[name]
	isOwnPage := name == h.page+index
	isOtherPage := !isOwnPage && path.Base(name) == index
	switch {
	case name == "/demo.json" && h.info != nil:
		serveInfo(w, info)
	case isOwnPage && info.Rooms != "":
		newFile(f.name, bytes.Replace(f.content, roomsAttribute("room:"), roomsAttribute(info.Rooms), 1)).serve(w, r)
	case found && !isOtherPage:
		f.serve(w, r)
	default:
		w.Header().Set("Cache-Control", cacheNothing)
		http.Error(w, "not found", http.StatusNotFound)
	}
}

// roomsAttribute is the part of the demo page from which its script reads [Info.Rooms].
func roomsAttribute(rooms string) []byte {
	return []byte(`data-rooms="` + html.EscapeString(rooms) + `"`)
}

func secure(header http.Header) {
	header.Set("Content-Security-Policy", contentPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Frame-Options", "DENY")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
}

func (f file) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType(f.name))
	w.Header().Set("Cache-Control", f.cache)
	w.Header().Set("ETag", f.etag)
	http.ServeContent(w, r, f.name, time.Time{}, bytes.NewReader(f.content))
}

func serveInfo(w http.ResponseWriter, info Info) {
	text, err := json.Marshal(info)
	if err != nil { // impossible: it has only strings
		http.Error(w, "internal error", http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", cacheNothing)
	_, _ = w.Write(text) // fails only if the client has disconnected
}

// contentType does not use the table of the operating system, which differs between
// machines.
func contentType(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".txt":
		return "text/plain; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	case ".png":
		return "image/png"
	case ".json", ".map":
		return "application/json"
	default:
		return "application/octet-stream"
	}
}
