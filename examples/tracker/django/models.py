from django.contrib.auth.models import User
from django.db import models


class Project(models.Model):
    name = models.TextField()
    members = models.ManyToManyField(User, related_name="projects")


class Task(models.Model):
    project = models.ForeignKey(Project, models.CASCADE, related_name="tasks")
    assignee = models.ForeignKey(User, models.SET_NULL, null=True, blank=True)
    title = models.TextField()
    done = models.BooleanField(default=False)
