"""The routes that the page fetches in the background. Only token concerns Skein."""

import time

import jwt
from django.conf import settings
from django.db.models import F
from django.http import JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.views.decorators.cache import never_cache
from tracker.models import Task


def api(view):
    @never_cache
    def respond(request, **ids):
        request.is_background = True  # see middleware.py
        if not request.user.is_authenticated:
            return JsonResponse({}, status=401)
        return JsonResponse(view(request.user, **ids))

    return respond


def token(user):
    projects = sorted(user.projects.values_list("id", flat=True))
    claims = {"sub": str(user.id), "projects": projects, "exp": int(time.time()) + 600}
    return {"token": jwt.encode(claims, (settings.BASE_DIR / "token.key").read_text().strip(), "HS256")}


def rows(tasks):
    return tasks.values("id", "title", "done", assignee_name=F("assignee__username"))


def project(user, project_id):
    project = get_object_or_404(user.projects, id=project_id)
    tasks = project.tasks.filter(done=False)
    return {"name": project.name, "open": tasks.count(), "tasks": list(rows(tasks).order_by("-id")[:10])}


def task(user, project_id, id):
    return {"task": rows(get_object_or_404(user.projects, id=project_id).tasks.filter(id=id)).first()}


def my_tasks(user):
    return {"open": Task.objects.filter(assignee=user, project__members=user, done=False).count()}


urlpatterns = [
    path("api/token", api(token)),
    path("api/projects/<int:project_id>", api(project)),
    path("api/projects/<int:project_id>/tasks/<int:id>", api(task)),
    path("api/my-tasks", api(my_tasks)),
]
