from django.urls import path

from . import views
from .session import session

urlpatterns = [
    path("api/session", session),
    path("api/inspections", views.Inspections.as_view()),
    path("api/inspections/<int:parent>/findings", views.Findings.as_view()),
    path("api/findings/<int:parent>/photos", views.Photos.as_view()),
    path("api/photos/<int:pk>", views.PhotoContent.as_view(), name="photo"),
]
