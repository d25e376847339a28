"""Keeps background requests from writing the session, which could undo a logout."""

from django.conf import settings
from django.contrib.sessions.middleware import SessionMiddleware


class Sessions(SessionMiddleware):
    def process_response(self, request, response):
        # After you rotate SECRET_KEY, Django moves each session to a new key, which the browser needs.
        has_moved = request.session.session_key not in (None, request.COOKIES.get(settings.SESSION_COOKIE_NAME))
        if getattr(request, "is_background", False) and not has_moved:
            return response
        return super().process_response(request, response)
