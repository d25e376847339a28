// Package uwsgi tests HTTP handlers behind uWSGI with its default settings.
package uwsgi
