import 'dart:async';

import 'backoff.dart';
import 'patience.dart';

/// Calls `onLoad` of one screen until its latest call has succeeded.
final class Loader {
  Loader(
    this._onLoad, {
    required this.repeatsSlowCalls,
    required this.mayLoad,
    required this.onEnd,
    required this.onError,
  });

  FutureOr<void> Function()? _onLoad;
  final bool repeatsSlowCalls;

  /// Returns false while a call would carry the credentials of another user.
  final bool Function() mayLoad;
  final void Function() onEnd;
  final void Function(Object error, StackTrace stackTrace) onError;
  final _backoff = Backoff();
  final _patience = Patience(); // A screen keeps the time that it has needed.

  Timer? _call; // The time limit of the latest call, which also identifies it.

  /// Whether the app lacks something, so that its cursor has to stay.
  bool isDue = false;

  bool get canLoad => _onLoad != null;

  bool get isRunning => _call != null;

  /// Loads now, and replaces a call that is under way.
  void start() {
    stop();
    _backoff.reset();
    isDue = canLoad;
    if (canLoad) unawaited(_load());
  }

  /// Loads after a pause, because a call has to wait or something has failed.
  void retry() {
    if (_backoff.isWaiting) return;
    stop();
    if (canLoad) _backoff.wait(() => unawaited(_load()));
    onEnd();
  }

  /// Makes no further call, and lets the cursor stay.
  void stop() {
    isDue = true;
    _backoff.cancel();
    _call?.cancel();
    _call = null;
  }

  void close() {
    _onLoad = null;
    if (isDue) stop();
  }

  Future<void> _load() async {
    if (!mayLoad()) return retry();
    final call = _call = Timer(_patience.limit, _timedOut);
    try {
      await Future.microtask(() => call == _call ? _onLoad!() : null);
    } on Object catch (error, stackTrace) {
      if (call == _call) retry();
      return onError(error, stackTrace);
    }
    if (call == _call) {
      stop();
      _backoff.reset();
      isDue = false;
      onEnd();
    } else if (!isDue) {
      start(); // This outdated call may have overwritten newer state.
    }
  }

  void _timedOut() {
    onError(
      TimeoutException('onLoad has not returned', _patience.limit),
      StackTrace.empty,
    );
    if (!repeatsSlowCalls) return;
    _patience.timedOut();
    retry();
  }
}
