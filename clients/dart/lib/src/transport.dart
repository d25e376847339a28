import 'exceptions.dart';

/// A WebSocket that is open, or that is being opened.
abstract interface class Transport {
  /// Writes a text message to the open socket.
  void send(String text);

  /// Gives up the socket. No callback is called afterwards.
  void close();
}

/// Begins to open a WebSocket, and calls no callback before it has returned.
///
/// Each message is a `String` or a `Uint8List`.
typedef Dial =
    Transport Function(
      Uri url, {
      required String? token,
      required void Function() onOpen,
      required void Function(Object message) onMessage,
      required void Function(ConnectionException cause) onEnd,
    });
