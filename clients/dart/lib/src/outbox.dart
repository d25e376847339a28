import 'backoff.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'outgoing.dart';

/// The messages of a channel that have no final reply.
///
/// They are sent in rounds. A round begins with the oldest message, and ends
/// with a temporary error or with its join. A push has no timeout, because the
/// edge replies to each one, and a copy would only wait behind the original.
final class Outbox {
  Outbox(
    this._guard, {
    required this.transmit,
    required this.onChange,
    required this.onStuck,
  }) {
    _guard._outboxes.add(this);
  }

  static const _maxQueued = 5000;
  static const _maxQueuedSize = 16 * 1024 * 1024;
  static const _maxInFlight = 32;
  static const _maxInFlightSize = 64 * 1024;
  static const _failuresToReport = 3;

  final SizeGuard _guard;

  /// Writes a message with the end of its ref, and returns the whole ref.
  final String Function(QueuedMessage message, String suffix) transmit;
  final void Function() onChange;

  /// Receives a message that keeps failing, once.
  final void Function(QueuedMessage message, String reason) onStuck;

  final _backoff = Backoff.rounds();
  final _round = <QueuedMessage>{};
  final _backlog = <QueuedMessage>{};
  final _attempts = <String, QueuedMessage>{}; // Those of all rounds, by ref.
  var _queue = <QueuedMessage>{};
  QueuedMessage? _postponed; // Its failure has begun the latest pause.
  int _size = 0;
  bool _isJoined = false;

  Iterable<QueuedMessage> get messages => _queue;

  /// Whether a message that has waited for the current join has no reply yet.
  bool get hasBacklog => _isJoined && _backlog.isNotEmpty;

  /// The oldest message, unless the channel has to wait anyway.
  QueuedMessage? get _next =>
      _isJoined && !_backoff.isWaiting ? _queue.firstOrNull : null;

  void add(QueuedMessage message) {
    if (_queue.length >= _maxQueued || _size + message.size > _maxQueuedSize) {
      return message.completeError(const QueueFullException());
    }
    _queue.add(message);
    _size += message.size;
    onChange();
    _flush();
  }

  /// Adds the messages of an earlier run of the app, before the first join.
  void restore(List<QueuedMessage> messages) {
    _queue = {...messages, ..._queue};
    _size = _queue.fold(0, (size, message) => size + message.size);
  }

  void fail(QueuedMessage message, SendException error) {
    if (!_remove(message)) return;
    message.completeError(error);
    _passed(message);
  }

  void joined() {
    _isJoined = true;
    _backlog.addAll(_queue);
    _flush();
  }

  /// Precedes the end of a join that has failed.
  ///
  /// The oldest message in transit may be the cause, and would then be again.
  void joinFailed(String reason) {
    if (_round.firstOrNull case final message?) _countFailure(message, reason);
  }

  /// Ends the round with its join. A pause continues, as the backend is busy.
  void interrupt() {
    _isJoined = false;
    _round.clear();
    _attempts.clear();
    _guard._release();
  }

  void close(SendException error) {
    interrupt();
    _guard._outboxes.remove(this);
    failAll(error);
  }

  /// Empties the queue, and leaves the results of its messages to the caller.
  List<QueuedMessage> takeAll() => [..._queue]..forEach(_remove);

  void failAll(SendException error) {
    for (final message in takeAll()) {
      message.completeError(error);
      _passed(message);
    }
  }

  void replied(String ref, Reply reply) {
    final message = _attempts.remove(ref);
    if (message == null || !_queue.contains(message)) return;
    if (!reply.isTemporary) {
      _backoff.reset();
      _remove(message);
      if (reply.isOk) {
        message.complete(reply.response);
      } else {
        message.completeError(reply.rejection);
      }
    } else if (_round.contains(message) && message.ref == ref) {
      // The edge refuses the later pushes of the round too.
      _round.clear();
      _postponed = message;
      _backoff.wait(_flush, refusal: reply.response);
      if (reply.reason != 'earlier push failed') {
        _countFailure(message, reply.reason);
      }
    }
    _passed(message);
  }

  void _countFailure(QueuedMessage message, String reason) {
    if (++message.failures == _failuresToReport) onStuck(message, reason);
  }

  bool _remove(QueuedMessage message) {
    if (!_queue.remove(message)) return false;
    _round.remove(message);
    _backlog.remove(message);
    _size -= message.size;
    if (message == _postponed) {
      _postponed = null;
      _backoff.cancel(); // The next message has not earned the pause.
    }
    onChange();
    return true;
  }

  void _passed(QueuedMessage message) {
    _guard._release(message);
    _flush();
  }

  void _flush() {
    if (_next == null) return;
    var size = 0;
    for (final message in _queue) {
      size += message.size;
      if (_round.contains(message)) continue;
      // After a failure, one message finds out whether pushes succeed again.
      final isFull =
          _backoff.hasFailed ||
          _round.length >= _maxInFlight ||
          size > _maxInFlightSize;
      if ((_round.isNotEmpty && isFull) || !_guard._admits(message)) return;
      final ref = transmit(
        message,
        '${_round.isEmpty ? '' : ';next'};key=${message.key}',
      );
      message.ref = ref;
      _attempts[ref] = message;
      _round.add(message);
    }
  }
}

/// Finds the message for whose size connections end.
///
/// The edge does not name it, so the largest frame becomes a suspect. A suspect
/// travels alone, and is given up if the connection then ends again.
final class SizeGuard {
  final _outboxes = <Outbox>{};
  final _suspects = <QueuedMessage>{};

  void blame(QueuedMessage message) {
    if (message.hasResult || _suspects.add(message)) return;
    message.fail(message, const MessageTooLargeException());
  }

  bool _admits(QueuedMessage message) {
    if (_suspects.isEmpty) return true;
    return _suspects.contains(message)
        ? _outboxes.every((outbox) => outbox._round.isEmpty)
        : !_outboxes.any((outbox) => _suspects.contains(outbox._next));
  }

  /// Lets channels continue that may have waited for an attempt to end.
  void _release([QueuedMessage? cleared]) {
    if (_suspects.isEmpty) return;
    _suspects.remove(cleared);
    for (final outbox in _outboxes) {
      outbox._flush();
    }
  }
}
